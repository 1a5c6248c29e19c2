/**
 * The policy workload: an administrator repeatedly grants and revokes a role binding while all
 * endpoints evaluate it. No endpoint may allow access for longer than the staleness bound after a
 * revocation.
 */

import type { PolicyOutcome } from '../../src/api/iam/state/policy-cache.ts'
import { decide } from '../../src/core/iam/decide.ts'
import { explain } from '../../src/core/iam/explain.ts'
import type { Operation } from '../../src/core/iam/policy/change.ts'
import type { PolicyRecord } from '../../src/core/iam/policy/records.ts'
import type { AuthorizationRequest } from '../../src/core/iam/types.ts'
import type { Violation } from '../engine/report.ts'
import type { RandomStream } from '../engine/world/random.ts'
import type { World } from '../engine/world/world.ts'
import { STALE_US } from './checkers/token-model.ts'
import type { Endpoint, Endpoints } from './endpoints.ts'

const CHANGES = 40
const CHANGE_US = 400_000
const DECIDE_US = 60_000
const CALL_TIMEOUT_US = 4_000_000
/** Time within which a connected node must see a change. */
const FRESH_US = 1_000_000

const EVE = { kind: 'user', id: 'eve' } as const
const BINDING: PolicyRecord = {
  of: 'binding',
  record: {
    id: 'acme/right',
    principal: EVE,
    role: 'OrgAdmin',
    scope: { org: 'acme' },
    effect: 'allow',
  },
}
const ORG: PolicyRecord = { of: 'org', record: { id: 'acme', title: '' } }
const ACCOUNT: PolicyRecord = {
  of: 'user',
  record: { id: EVE.id, title: '', disabled: false, deleted: false },
}
const REQUEST = {
  principal: EVE,
  action: 'compute:vm:start',
  resource: { kind: 'vm', id: 'web', org: 'acme' },
} as const
/** The audit metadata of this workload's policy changes. */
const NOTE = { actor: 'a run', action: 'iam:policy:change', target: '', source: '', reason: '' }

export class PolicyWorkload {
  readonly #world: World
  readonly #random: RandomStream
  readonly #endpoints: Endpoints
  readonly #violations: Violation[] = []
  #changes = 0
  #changing = false
  #stopped = false
  /** When the binding was certainly revoked. Undefined while it may exist. */
  #revokedUs: number | undefined
  #granted = false

  constructor(world: World, endpoints: Endpoints) {
    this.#world = world
    this.#endpoints = endpoints
    this.#random = world.randomness.stream('policy', '')
  }

  start(): void {
    this.#administer()
    this.#checkRandomEndpoint()
  }

  get finished(): boolean {
    return this.#stopped || this.#changes >= CHANGES
  }

  stop(): void {
    this.#stopped = true
  }

  /** Every node must have the latest policy. */
  unmet(): readonly string[] {
    if (this.#changing) return ['a policy change is in flight']
    const { nowUs } = this.#world.scheduler
    if (nowUs - (this.#revokedUs ?? 0) < FRESH_US)
      return ['the last revocation is still propagating']
    return this.#world.members.flatMap((node) => {
      const endpoint = this.#endpoints.pickOn(node, this.#random)
      const allowed = endpoint && this.#isAllowed(endpoint)
      if (allowed === undefined) return [`${node.name} has no current policy`]
      const stale = allowed && this.#revokedUs !== undefined
      return stale ? [`${node.name} still allows revoked access`] : []
    })
  }

  check(): readonly Violation[] {
    return this.#violations
  }

  #administer(): void {
    if (this.finished) return
    this.#schedule(CHANGE_US, () => this.#administer())
    const endpoint = this.#changing ? undefined : this.#endpoints.pick(this.#random)
    if (endpoint === undefined) return
    this.#changes++
    this.#changing = true
    const granting = !this.#granted
    // The grant may take effect whatever its result.
    if (granting) this.#revokedUs = undefined
    let ended = false
    const end = (outcome: PolicyOutcome | undefined): void => {
      if (ended) return
      ended = true
      this.#changing = false
      this.#onChangeResult(granting, outcome)
    }
    // The call never returns if the shard dies.
    this.#schedule(CALL_TIMEOUT_US, () => end(undefined))
    const atMs = Math.max(0, endpoint.node.setup.clock.wallMs())
    const operations = granting ? this.#grantOperations(endpoint) : REVOKE_OPERATIONS
    void endpoint.policy
      .change({ operations, auditInfo: { ...NOTE, atMs }, author: undefined })
      .then(end)
  }

  #onChangeResult(granting: boolean, outcome: PolicyOutcome | undefined): void {
    if (granting) this.#granted = true
    else if (outcome?.ok) {
      this.#granted = false
      this.#revokedUs = this.#world.scheduler.nowUs
    } else if (outcome?.problem.reason === 'not-found') this.#granted = false
  }

  #grantOperations({ policy }: Endpoint): readonly Operation[] {
    const known = policy.records.entry('user', EVE.id) !== undefined
    const binding = { type: 'create', record: BINDING } as const
    const first = [ORG, ACCOUNT].map((record) => ({ type: 'create', record }) as const)
    return known ? [binding] : [...first, binding]
  }

  #checkRandomEndpoint(): void {
    if (this.#stopped) return
    this.#schedule(DECIDE_US, () => this.#checkRandomEndpoint())
    const endpoint = this.#endpoints.pick(this.#random)
    if (endpoint === undefined || this.#revokedUs === undefined) return
    const sinceUs = this.#world.scheduler.nowUs - this.#revokedUs
    if (sinceUs <= STALE_US || !this.#isAllowed(endpoint)) return
    const message = `${endpoint.node.name} allows access that was revoked ${sinceUs / 1000} ms ago`
    this.#violations.push({ invariant: 'policy', message, atUs: this.#world.scheduler.nowUs })
  }

  /** Returns undefined if the endpoint has no sufficiently fresh policy. */
  #isAllowed({ node, policy }: Endpoint): boolean | undefined {
    const { snapshot } = policy
    if (snapshot === undefined) return undefined
    const request: AuthorizationRequest = {
      ...REQUEST,
      context: { nowMs: node.setup.clock.wallMs() },
    }
    const { allowed } = decide(snapshot, request)
    if (explain(snapshot, request).decision.allowed !== allowed) {
      this.#violations.push({ invariant: 'policy', message: 'explain() and decide() disagree' })
    }
    return allowed
  }

  #schedule(delayUs: number, run: () => void): void {
    this.#world.scheduler.after(delayUs, { node: '', kind: 'policy' }, run)
  }
}

const REVOKE_OPERATIONS: readonly Operation[] = [
  { type: 'delete', of: 'binding', id: 'acme/right', revision: 0 },
]
