/**
 * The policy in a run: an administrator who gives a right and takes it away, by way of any node, while doors on all
 * threads decide about it. Nobody may be allowed what was taken from him longer ago than a node may go on without word.
 */

import type { PolicyOutcome } from '../../src/api/iam/state/policy-cache.ts'
import { decide } from '../../src/core/iam/decide.ts'
import { explain } from '../../src/core/iam/explain.ts'
import type { Operation } from '../../src/core/iam/policy/change.ts'
import type { PolicyRecord } from '../../src/core/iam/policy/records.ts'
import type { Asked } from '../../src/core/iam/types.ts'
import type { Finding } from '../engine/checkers/violation.ts'
import type { Stream } from '../engine/world/random.ts'
import type { World } from '../engine/world/world.ts'
import { type Door, type Doors, STALE_US } from './endpoints.ts'

const CHANGES = 40
const CHANGE_US = 400_000
const DECIDE_US = 60_000
const CALL_US = 4_000_000
/** Of nodes that are connected. */
const FRESH_US = 1_000_000

const EVE = { kind: 'user', id: 'eve' } as const
const RIGHT: PolicyRecord = {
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
const ASKED = {
  principal: EVE,
  action: 'compute:vm:start',
  resource: { kind: 'vm', id: 'web', org: 'acme' },
} as const
const NOTE = { actor: 'a run', action: 'iam:policy:change', target: '', source: '', reason: '' }

export class PolicyPart {
  readonly #world: World
  readonly #random: Stream
  readonly #doors: Doors
  readonly #findings: Finding[] = []
  #changes = 0
  #changing = false
  #stopped = false
  /** Since when she certainly has no right; undefined: she may have it. */
  #revokedUs: number | undefined
  #given = false

  constructor(world: World, doors: Doors) {
    this.#world = world
    this.#doors = doors
    this.#random = world.randomness.stream('policy', '')
  }

  start(): void {
    this.#administer()
    this.#look()
  }

  get finished(): boolean {
    return this.#stopped || this.#changes >= CHANGES
  }

  stop(): void {
    this.#stopped = true
  }

  /** Every node that runs knows what was changed last. */
  lacking(): readonly string[] {
    if (this.#changing) return ['a change of the policy is under way']
    const { nowUs } = this.#world.kernel
    if (nowUs - (this.#revokedUs ?? 0) < FRESH_US) return ['a right was taken away just now']
    return this.#world.nodes.flatMap((node) => {
      const door = this.#doors.on(node, this.#random)
      const allowed = door && this.#decides(door)
      if (allowed === undefined) return [`${node.name} does not know the policy`]
      const stale = allowed && this.#revokedUs !== undefined
      return stale ? [`${node.name} still allows what was taken away`] : []
    })
  }

  judge(): readonly Finding[] {
    return this.#findings
  }

  #administer(): void {
    if (this.finished) return
    this.#soon(CHANGE_US, () => this.#administer())
    const door = this.#changing ? undefined : this.#doors.some(this.#random)
    if (door === undefined) return
    this.#changes++
    this.#changing = true
    const giving = !this.#given
    // From here on it may be there, whatever is heard of it.
    if (giving) this.#revokedUs = undefined
    let ended = false
    const end = (outcome: PolicyOutcome | undefined): void => {
      if (ended) return
      ended = true
      this.#changing = false
      this.#concluded(giving, outcome)
    }
    // A thread that dies tells nobody.
    this.#soon(CALL_US, () => end(undefined))
    const atMs = Math.max(0, door.node.setup.clock.wallMs())
    const operations = giving ? this.#gift(door) : TAKEN
    void door.policy.change({ operations, note: { ...NOTE, atMs }, by: undefined }).then(end)
  }

  #concluded(giving: boolean, outcome: PolicyOutcome | undefined): void {
    if (giving) this.#given = true
    else if (outcome?.ok) {
      this.#given = false
      this.#revokedUs = this.#world.kernel.nowUs
    } else if (outcome?.problem.reason === 'not-found') this.#given = false
  }

  #gift({ policy }: Door): readonly Operation[] {
    const known = policy.book.entry('user', EVE.id) !== undefined
    const right = { does: 'create', record: RIGHT } as const
    const first = [ORG, ACCOUNT].map((record) => ({ does: 'create', record }) as const)
    return known ? [right] : [...first, right]
  }

  #look(): void {
    if (this.#stopped) return
    this.#soon(DECIDE_US, () => this.#look())
    const door = this.#doors.some(this.#random)
    if (door === undefined || this.#revokedUs === undefined) return
    const sinceUs = this.#world.kernel.nowUs - this.#revokedUs
    if (sinceUs <= STALE_US || !this.#decides(door)) return
    const sentence = `${door.node.name} allows what was taken away ${sinceUs / 1000} ms ago`
    this.#findings.push({ promise: 'policy', sentence, atUs: this.#world.kernel.nowUs })
  }

  /** Undefined: it knows no policy that it may go by. */
  #decides({ node, policy }: Door): boolean | undefined {
    const { snapshot } = policy
    if (snapshot === undefined) return undefined
    const asked: Asked = { ...ASKED, context: { nowMs: node.setup.clock.wallMs() } }
    const { allowed } = decide(snapshot, asked)
    if (explain(snapshot, asked).decision.allowed !== allowed) {
      this.#findings.push({ promise: 'policy', sentence: 'an explanation tells another decision' })
    }
    return allowed
  }

  #soon(delayUs: number, run: () => void): void {
    this.#world.kernel.after(delayUs, { node: '', kind: 'policy' }, run)
  }
}

const TAKEN: readonly Operation[] = [
  { does: 'delete', of: 'binding', id: 'acme/right', revision: 0 },
]
