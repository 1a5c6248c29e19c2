/**
 * The tenant workload: administrators of all levels change the policy at random, while endpoints
 * validate further changes and answer requests. Each result is compared with a model of the policy
 * that the system group stored at its revision.
 */

import type { PolicyCache } from '../../src/api/iam/state/policy-cache.ts'
import { compileCondition } from '../../src/core/iam/condition.ts'
import { decide } from '../../src/core/iam/decide.ts'
import { explain } from '../../src/core/iam/explain.ts'
import type { Operation } from '../../src/core/iam/policy/change.ts'
import { checkNewCredential } from '../../src/core/iam/policy/credentials.ts'
import { whatCan, whoCan } from '../../src/core/iam/reverse.ts'
import type { Snapshot } from '../../src/core/iam/snapshot.ts'
import type { AuthorizationRequest } from '../../src/core/iam/types.ts'
import type { Violation } from '../engine/report.ts'
import type { RandomStream } from '../engine/world/random.ts'
import type { World } from '../engine/world/world.ts'
import { truthOf } from './checkers/conditions.ts'
import { type KeyRequest, keyProblem } from './checkers/credentials.ts'
import { type Query, queryProblems } from './checkers/decisions.ts'
import { type Change, changeProblem } from './checkers/policy-changes.ts'
import { PolicyModel } from './checkers/policy-model.ts'
import type { Endpoints } from './endpoints.ts'
import { INITIAL_RECORDS, RandomPolicy, ROOT } from './random-policy.ts'

const ROUNDS = 80
const ROUND_US = 200_000
/** Per round. They run on one endpoint without a message, so they are cheap. */
const VALIDATIONS = 16
const REQUESTS = 24
const KEYS = 4
const CONDITIONS = 16
const AUDIT_INFO = {
  actor: 'a run',
  action: 'iam:policy:change',
  target: '',
  source: '',
  reason: '',
}

/** A result, and the revision of the policy that it is based on. */
type Observation = { readonly revision: number; readonly atUs: number } & (
  | { readonly query: Query }
  | { readonly key: KeyRequest }
  | { readonly change: Change; readonly isCommitted: boolean }
)

export class TenantWorkload {
  readonly #world: World
  readonly #random: RandomStream
  readonly #conditionRandom: RandomStream
  readonly #endpoints: Endpoints
  readonly #observations: Observation[] = []
  #rounds = 0

  constructor(world: World, endpoints: Endpoints) {
    this.#world = world
    this.#endpoints = endpoints
    this.#random = world.randomness.stream('tenants', '')
    this.#conditionRandom = world.randomness.stream('tenants', 'conditions')
  }

  start(): void {
    if (this.finished) return
    this.#world.scheduler.after(ROUND_US, { node: '', kind: 'tenants' }, () => this.start())
    const endpoint = this.#endpoints.pick(this.#random)
    const snapshot = endpoint?.policy.snapshot
    if (endpoint === undefined || snapshot === undefined) return
    this.#rounds++
    const { policy } = endpoint
    const nowMs = Math.max(1, Math.floor(endpoint.node.setup.clock.wallMs()))
    if (policy.records.entry('user', ROOT.id) === undefined) {
      const operations = INITIAL_RECORDS.map((record) => ({ type: 'create', record }) as const)
      this.#commit(policy, this.#validate(policy, operations, undefined, nowMs))
      return
    }
    const generator = new RandomPolicy(this.#random, nowMs)
    for (let i = 0; i < REQUESTS; i++) this.#query(policy, snapshot, generator.request())
    for (let i = 0; i < KEYS; i++) this.#requestKey(policy, generator, nowMs)
    for (let i = 0; i < CONDITIONS; i++) this.#evaluateCondition(nowMs)
    const changes = Array.from({ length: VALIDATIONS }, () =>
      this.#validate(
        policy,
        Array.from({ length: this.#random.pick([1, 1, 2, 3]) }, () =>
          generator.operation(policy.records),
        ),
        generator.author(),
        nowMs,
      ),
    )
    const chosen = changes.find(
      ({ rejection, operations }) => !rejection && !operations.some(usesUpName),
    )
    if (chosen !== undefined) this.#commit(policy, chosen)
  }

  get finished(): boolean {
    return this.#rounds >= ROUNDS
  }

  stop(): void {
    this.#rounds = ROUNDS
  }

  unmet(): readonly string[] {
    return []
  }

  check(): Violation[] {
    const timeline = this.#world.systemObserver.timeline()
    const policies: PolicyModel[] = []
    const policyAt = (revision: number): PolicyModel => {
      policies[revision] ??= PolicyModel.at(timeline, revision)
      return policies[revision]
    }
    const check = (seen: Observation): [subject: unknown, problem: string | undefined] => {
      const policy = policyAt(seen.revision)
      if ('query' in seen) return [seen.query.request, [...queryProblems(seen.query, policy)][0]]
      if ('key' in seen) return [seen.key, keyProblem(seen.key, policy)]
      const stored = seen.isCommitted ? policyAt(seen.revision + 1) : undefined
      return [seen.change, changeProblem(seen.change, policy, stored)]
    }
    return this.#observations.flatMap((seen) => {
      const [subject, problem] = check(seen)
      if (problem === undefined) return []
      const message = `at revision ${seen.revision}, ${JSON.stringify(subject)}: ${problem}`
      return [{ invariant: 'policy.model', message, atUs: seen.atUs }]
    })
  }

  #query(policy: PolicyCache, snapshot: Snapshot, request: AuthorizationRequest): void {
    const located = {
      ...request,
      ...(request.resource.kind === 'key' && policy.locate(request.resource)),
    }
    const { principal, ceiling: _, ...anonymous } = located
    const limit = this.#random.between(1, 3)
    const { resource, context } = located
    const query: Query = {
      request,
      decision: decide(snapshot, located),
      explanation: explain(snapshot, located),
      ...(this.#random.below(6) === 0 && {
        whoCan: allPages((after) => whoCan(snapshot, anonymous, { ...after, limit })).flatMap(
          (page) => page.principals,
        ),
        whatCan: allPages((after) =>
          whatCan(snapshot, principal, resource, context.nowMs, { ...after, limit }),
        ).flatMap((page) => page.held.map(({ binding }) => binding)),
      }),
    }
    this.#observations.push({
      query,
      revision: snapshot.revision,
      atUs: this.#world.scheduler.nowUs,
    })
  }

  /** Few decisions depend on a condition, so conditions are also evaluated on their own. */
  #evaluateCondition(nowMs: number): void {
    const { condition, request } = new RandomPolicy(this.#conditionRandom, nowMs).evaluation()
    const found = compileCondition(condition)(request)
    const expected = String(truthOf(condition, request) ?? 'unknown')
    if (found === expected) return
    const message = `${JSON.stringify({ condition, request })} is ${found}, expected ${expected}`
    this.#world.reportViolation('policy.condition', message)
  }

  #requestKey({ records }: PolicyCache, generator: RandomPolicy, nowMs: number): void {
    const author = generator.author()
    if (author === undefined) return
    const { key, presented } = generator.key(author)
    const { snapshot, revision } = records
    const { ok } = checkNewCredential(records, { ...author, snapshot, nowMs }, key, presented)
    this.#observations.push({
      key: { author, key, presented, nowMs, isAccepted: ok },
      revision,
      atUs: this.#world.scheduler.nowUs,
    })
  }

  #validate(
    policy: PolicyCache,
    operations: readonly Operation[],
    author: Change['author'],
    nowMs: number,
  ): Change {
    const outcome = policy.validate(operations, author, nowMs)
    const rejection = outcome.ok
      ? undefined
      : { reason: outcome.problem.reason, operation: outcome.operation }
    const change = { operations, author, nowMs, rejection }
    const { revision } = policy.records
    this.#observations.push({
      change,
      isCommitted: false,
      revision,
      atUs: this.#world.scheduler.nowUs,
    })
    return change
  }

  #commit(policy: PolicyCache, change: Change): void {
    this.#world.microtasks.requestDrain()
    void policy
      .change({ ...change, auditInfo: { ...AUDIT_INFO, atMs: change.nowMs } })
      .then((outcome) => {
        if (!outcome.ok || outcome.draft.changes.length === 0) return
        const atUs = this.#world.scheduler.nowUs
        this.#observations.push({ change, isCommitted: true, revision: outcome.revision - 1, atUs })
      })
  }
}

/** The name of a deleted account or group is gone for good, and the workload has few. */
const usesUpName = (operation: Operation): boolean =>
  operation.type === 'delete' &&
  ['user', 'service-account', 'group'].includes(operation.of) &&
  !['spare', 'blue/cy'].includes(operation.id)

function allPages<Page extends { readonly next: string | undefined }>(
  read: (after: { after?: string }) => Page,
): Page[] {
  const pages = [read({})]
  for (let after = pages[0]?.next; after !== undefined; after = pages.at(-1)?.next)
    pages.push(read({ after }))
  return pages
}
