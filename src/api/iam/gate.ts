/**
 * The gate for `access: iam`. It authenticates the caller, checks each required permission against
 * this node's copy of the policy, and applies the per-principal rate limit. If the policy is stale,
 * or cannot be refreshed before a denial, calls fail with UNAVAILABLE rather than
 * PERMISSION_DENIED.
 */

import { must } from '../../base/assert.ts'
import type { Meter } from '../../base/ports.ts'
import { type RateLimit, RateLimiter } from '../../base/rate-limiter.ts'
import { subjectOf } from '../../core/access/subject.ts'
import type { ResourceRef, Scope } from '../../core/access/types.ts'
import type { AuditRecord } from '../../core/iam/audit/record.ts'
import { decide } from '../../core/iam/decide.ts'
import { DecisionBudget } from '../../core/iam/decision-budget.ts'
import { scopeOfId } from '../../core/iam/policy/records.ts'
import type { Snapshot } from '../../core/iam/snapshot.ts'
import { MAX_CALL_STEPS, withinSteps } from '../../core/iam/step-limit.ts'
import type { AuthorizationRequest } from '../../core/iam/types.ts'
import { type ServerClock, sleep } from '../../rpc/clock.ts'
import type { InterceptedCall, InterceptedStream, Rejection } from '../../rpc/grpc/interceptor.ts'
import { Code, type CodeNumber, Status } from '../../rpc/grpc/status.ts'
import {
  type Authenticator,
  type Authorizer,
  type CallCredentials,
  type Caller,
  callerOf,
  type Gate,
  trustPeer,
} from '../access/gate.ts'
import { type Decide, isStream, OpenStreams } from '../access/open-streams.ts'
import { ANONYMOUS, type AnyRule, type RequiredAccess, type Rules } from '../access/rule.ts'
import { WaitingCalls } from '../access/waiting-calls.ts'
import { ETCD_ERRORS } from '../group/errors.ts'
import {
  AUDIT_FULL,
  authenticatedRecord,
  decisionRecord,
  formatName,
  type GateAudit,
  tooManyToAudit,
  truncate,
  unauthenticatedRecord,
} from './audit-records.ts'
import type { ChangePoller } from './state/change-poller.ts'

export interface GatePolicy {
  /** Undefined if the policy is not loaded yet or is stale. */
  readonly snapshot: Snapshot | undefined
  /** Defined while the node is starting, and has yet to load the policy. */
  readonly firstLoad?: Promise<void> | undefined
  /**
   * Resolves the org and project that own a resource. A key range that spans projects is split into
   * parts.
   */
  locate(resource: ResourceRef): Pick<AuthorizationRequest, 'resource' | 'subranges'>
  readonly poller: Pick<ChangePoller, 'listen' | 'refresh'>
}

export const STALE_POLICY = new Status(
  Code.UNAVAILABLE,
  "iam: unavailable: this node's copy of the policy is stale; use another node",
)
const decisions = (outcome: string): string => `plasma_iam_decisions_total{outcome="${outcome}"}`
const OUTCOMES: Partial<Record<CodeNumber, string>> = {
  [Code.OK]: decisions('allowed'),
  [Code.PERMISSION_DENIED]: decisions('denied'),
  [Code.UNAVAILABLE]: decisions('unavailable'),
}
const UNAUTHENTICATED_OUTCOME = decisions('unproven')

const NO_RULE = new Status(
  Code.PERMISSION_DENIED,
  'iam: denied: this method has no authorization rule',
)
const NO_PRINCIPAL = new Status(
  Code.PERMISSION_DENIED,
  'iam: denied: the caller is not an IAM principal',
)

/** Never sent: a denial that rests on a copy of the policy which may lack a new grant. */
const UNCONFIRMED = new Status(Code.PERMISSION_DENIED, 'iam: denied')

const MAX_STEPS_PER_ORG = MAX_CALL_STEPS / 10
const TOO_COSTLY = new Status(
  Code.INVALID_ARGUMENT,
  'iam: invalid: the operations of this request take too long to authorize together; send fewer of them in one request',
)
/**
 * The client opens the stream again. That is a call of its own, so other calls run between the
 * costly checks.
 */
const TOO_COSTLY_TO_RECHECK = new Status(
  Code.UNAVAILABLE,
  'iam: unavailable: this org has too many groups and bindings to check all its open streams at once; open the stream again',
)
const RATE_LIMITED = new Status(Code.RESOURCE_EXHAUSTED, 'etcdserver: too many requests')
const RATE_RETRY_MS = 200
/** With more open streams, permissions that depend on the time are checked less often. */
const RECHECKS_PER_SECOND = 1000
const MAX_RECHECK_SECONDS = 10

/**
 * The kinds that a project owns through its resource patterns. No pattern moves a lease or the
 * system into a project.
 */
const OWNED_BY_PATTERN: ReadonlySet<string> = new Set(['actor', 'key', 'namespace'])

export interface IamGateDeps {
  readonly policy: GatePolicy
  readonly authenticator: Authenticator
  readonly audit: GateAudit
  readonly meter: Meter
  readonly clock: ServerClock
  /** The limit per principal on this thread; 0 is unlimited. */
  readonly callsPerSecond: () => number
  readonly rules: Rules
}

interface HowToDecide {
  /**
   * Skips the audit record of an allowed call, because open streams are checked again every second.
   */
  readonly isRecheck?: boolean
  /** The copy of the policy may lack a new grant, so a denial is `UNCONFIRMED`. */
  readonly mayLackGrant?: boolean
  /** The budget that this decision shares with others. */
  readonly budget?: DecisionBudget
}

export class IamGate implements Gate, Authorizer {
  readonly authorizer: Authorizer = this
  readonly #rules: ReadonlyMap<string, AnyRule>
  readonly #policy: GatePolicy
  readonly #authenticator: Authenticator
  readonly #meter: Meter
  readonly #clock: ServerClock
  readonly #streams: OpenStreams
  readonly #waiting = new WaitingCalls()
  readonly #budgets = new WeakMap<InterceptedCall, DecisionBudget>()
  readonly #lastScopes = new WeakMap<InterceptedCall, Scope>()
  readonly #audit: GateAudit
  readonly #calls = new RateLimiter()
  readonly #callsPerSecond: () => number
  #seconds = 0

  constructor({ policy, authenticator, audit, meter, clock, callsPerSecond, rules }: IamGateDeps) {
    this.#clock = clock
    this.#streams = new OpenStreams(clock, () => this.#onSecond())
    this.#rules = rules
    this.#policy = policy
    this.#meter = meter
    this.#authenticator = authenticator
    policy.poller.listen({
      onReload() {},
      onRow() {},
      onRevision: () => this.#recheckStreams(),
    })
    this.#audit = audit
    this.#callsPerSecond = callsPerSecond
  }

  get #rateLimit(): RateLimit {
    const burst = this.#callsPerSecond()
    return { burst, intervalMs: 1000 / burst }
  }

  admit(
    call: InterceptedCall,
    request: unknown,
    isRefreshed = false,
  ): Rejection | Promise<Rejection> {
    const { method } = call
    const rule = this.#rules.get(`${method.service}/${method.name}`)
    if (rule === undefined) return NO_RULE
    if (rule === ANONYMOUS) return undefined
    const { firstLoad } = this.#policy
    if (firstLoad)
      return this.#waiting.decideAfter(call, firstLoad, () => this.admit(call, request))
    const required = rule(request)
    const startMs = performance.now()
    const complete = (decide: Decide | Status): Rejection | Promise<Rejection> => {
      const status = decide instanceof Status ? decide : decide(required)
      if (status === UNCONFIRMED) {
        const refreshed = new Promise((done) => this.#policy.poller.refresh(done))
        return this.#waiting.decideAfter(call, refreshed, (isCurrent) =>
          isCurrent ? this.admit(call, request, true) : complete(STALE_POLICY),
        )
      }
      const rejection = this.#recordMetrics(status, startMs) ?? this.#checkRateLimit(call)
      // A rejection would end a watch or all renewals, so a stream is slowed down instead.
      if (rejection === RATE_LIMITED && isStream(call)) {
        const retry = () => (call.isClosed ? RATE_LIMITED : this.admit(call, request))
        return this.#waiting.decideAfter(call, this.#awaitRate(call), retry)
      }
      // A stream stays open if its first watch is denied, and must still end with its credential.
      if (
        rejection?.code === Code.PERMISSION_DENIED &&
        hasPrincipal(call) &&
        !this.#streams.has(call)
      )
        this.#streams.onDecision(call, [], undefined)
      return this.#streams.onDecision(call, required, rejection)
    }
    const result = this.#authenticate(call, { mayLackGrant: !isRefreshed })
    if (result instanceof Promise) return this.#waiting.decideAfter(call, result, complete)
    return complete(result)
  }

  identify(call: CallCredentials): void {
    const { peer } = call
    const trust = (caller: Caller | Status) => caller instanceof Status || trustPeer(peer)
    const caller = this.#authenticator.authenticate(call)
    // `admit` reports a failure.
    if (caller instanceof Promise) caller.then(trust, () => {})
    else trust(caller)
  }

  require(call: InterceptedCall, required: readonly RequiredAccess[]): Rejection {
    if (!hasPrincipal(call)) return NO_PRINCIPAL
    return this.#authorize(call, admittedCaller(call), required, { budget: this.#budgetOf(call) })
  }

  allows(call: InterceptedCall, required: RequiredAccess): boolean {
    const { snapshot } = this.#policy
    if (snapshot === undefined || !hasPrincipal(call)) return false
    return this.#budgetOf(call).decide(snapshot, this.#toRequest(call, required)).allowed
  }

  /**
   * Returns the budget for the decisions that a call's handler asks for. A stream lasts too long to
   * have only one.
   */
  #budgetOf(call: InterceptedCall): DecisionBudget {
    const budget = this.#budgets.get(call) ?? new DecisionBudget()
    if (!isStream(call)) this.#budgets.set(call, budget)
    return budget
  }

  scopesOf(call: InterceptedCall, required: RequiredAccess): readonly Scope[] {
    return [...this.#allowingScopes(call, required)]
  }

  /** Yields the scopes of `scopesOf` one org at a time, and those of the caller's own org first. */
  *#allowingScopes(call: InterceptedCall, { action, resource }: RequiredAccess): Generator<Scope> {
    const { snapshot } = this.#policy
    if (snapshot === undefined || !hasPrincipal(call)) return
    const isAllowed = (scope: Scope): boolean =>
      this.allows(call, { action, resource: { ...resource, ...scope } })
    if (isAllowed({})) return yield {}
    const { principal } = admittedCaller(call)
    const grants = snapshot.grantsOf(principal)
    const home = scopeOfId(principal.id).org
    const orgs = [...grants.orgs].sort((a, b) => Number(b === home) - Number(a === home))
    // Any org can bind roles to the caller. Each has its own limit, so that its rules cannot use up
    // the steps of the others.
    for (const org of orgs)
      yield* withinSteps(
        MAX_STEPS_PER_ORG,
        () => grants.scopesWithin(org).filter(isAllowed),
        () => [],
      )
  }

  /**
   * Returns a scope in which `required` is allowed, if there is one. A call can need a scope for
   * each of thousands of leases, and a search evaluates the rules of every org that has bound a
   * role to the caller. So the scope that was found last is tried first.
   */
  #anyScopeOf(call: InterceptedCall, required: RequiredAccess): Scope | undefined {
    const { action, resource } = required
    const last = this.#lastScopes.get(call)
    if (last && this.allows(call, { action, resource: { ...resource, ...last } })) return last
    const [found] = this.#allowingScopes(call, required)
    if (found !== undefined) this.#lastScopes.set(call, found)
    return found
  }

  /** Catches expiry and a stale policy. */
  #onSecond(): void {
    const period = Math.min(
      Math.ceil(this.#streams.size / RECHECKS_PER_SECOND),
      MAX_RECHECK_SECONDS,
    )
    if (++this.#seconds >= period || this.#policy.snapshot === undefined) this.#seconds = 0
    const nowMs = this.#clock.wallMs()
    this.#recheckStreams((call) => {
      const { expiresMs, credentialExpiresMs = expiresMs } = admittedCaller(call)
      return this.#seconds === 0 || credentialExpiresMs <= nowMs
    })
  }

  /** Also at once when the policy or a token changes. */
  #recheckStreams(isDue?: (call: InterceptedCall) => boolean): void {
    const how = { isRecheck: true, budget: new DecisionBudget() }
    this.#streams.recheck((call) => this.#authenticate(call, how), isDue)
  }

  #toRequest(
    call: InterceptedCall,
    required: RequiredAccess,
    nowMs = this.#clock.wallMs(),
  ): AuthorizationRequest {
    const { principal, ceiling } = admittedCaller(call)
    const { action, inAnyScope } = required
    const resource = inAnyScope
      ? { ...required.resource, ...this.#anyScopeOf(call, required) }
      : required.resource
    return {
      principal,
      action,
      context: { nowMs, sourceIp: call.peer.address },
      ...(OWNED_BY_PATTERN.has(resource.kind) ? this.#policy.locate(resource) : { resource }),
      ...(ceiling && { ceiling }),
    }
  }

  #checkRateLimit(call: InterceptedCall): Rejection {
    const caller = callerOf(call)
    if (this.#rateLimit.burst === 0 || caller === undefined) return undefined
    const name = subjectOf(caller.principal)
    const nowMs = this.#clock.monotonicMs()
    if (!this.#calls.isExhausted(name, this.#rateLimit, nowMs)) {
      this.#calls.add(name, this.#rateLimit, nowMs)
      return undefined
    }
    this.#meter.count('plasma_iam_calls_held_back_total')
    return RATE_LIMITED
  }

  async #awaitRate(call: InterceptedStream): Promise<void> {
    const name = subjectOf(admittedCaller(call).principal)
    do await sleep(this.#clock, RATE_RETRY_MS)
    while (
      !call.isClosed &&
      this.#rateLimit.burst > 0 &&
      this.#calls.isExhausted(name, this.#rateLimit, this.#clock.monotonicMs())
    )
  }

  #recordMetrics(result: Rejection, startMs: number): Rejection {
    this.#meter.count(OUTCOMES[result?.code ?? Code.OK] ?? UNAUTHENTICATED_OUTCOME)
    this.#meter.observe('plasma_iam_decision_seconds', (performance.now() - startMs) / 1000)
    return result
  }

  #authenticate(
    call: InterceptedCall,
    how: HowToDecide,
  ): Decide | Status | Promise<Decide | Status> {
    const caller = this.#authenticator.authenticate(
      call,
      isStream(call) ? callerOf(call) : undefined,
    )
    const proceed = (identity: Caller | Status): Decide | Status =>
      identity instanceof Status
        ? this.#rejectUnauthenticated(call, identity)
        : (required) => this.#authorize(call, identity, required, how)
    return caller instanceof Promise ? caller.then(proceed) : proceed(caller)
  }

  #authorize(
    call: InterceptedCall,
    caller: Caller,
    required: readonly RequiredAccess[],
    { isRecheck = false, mayLackGrant = false, budget }: HowToDecide,
  ): Rejection {
    call.caller = caller
    trustPeer(call.peer)
    const { snapshot } = this.#policy
    if (snapshot === undefined) return STALE_POLICY
    const nowMs = this.#clock.wallMs()
    const audited = (record: () => AuditRecord, unsampled = false): boolean =>
      isRecheck || this.#audit.recordAllowed(record, unsampled)
    if (required.length === 0) {
      return audited(() => authenticatedRecord(call, caller, nowMs)) ? undefined : AUDIT_FULL
    }
    const records: (() => AuditRecord)[] = []
    const decideAll = (): Rejection => {
      for (const access of required) {
        const query = this.#toRequest(call, access, nowMs)
        if (isRecheck && budget?.hasListedTooMuch(query)) return TOO_COSTLY_TO_RECHECK
        const decision = budget ? budget.decide(snapshot, query) : decide(snapshot, query)
        if (!decision.allowed) {
          if (mayLackGrant) return UNCONFIRMED
          this.#audit.recordDenied(decisionRecord(call, query, decision))
          return permissionDenied(call, query, access.target)
        }
        records.push(() => decisionRecord(call, query, decision))
      }
      return undefined
    }
    const rejection = withinSteps(MAX_CALL_STEPS, decideAll, () => TOO_COSTLY)
    if (rejection !== undefined) return rejection
    const { maxDecisionsPerRequest: limit = Infinity } = this.#audit
    if (!isRecheck && records.length > limit) return tooManyToAudit(records.length, limit)
    // Nothing is recorded as allowed until the whole request is.
    if (!records.every((record, i) => audited(record, required[i]?.unsampled))) return AUDIT_FULL
    return undefined
  }

  #rejectUnauthenticated(call: InterceptedCall, status: Status): Status {
    this.#audit.recordDenied(unauthenticatedRecord(call, status, this.#clock.wallMs()))
    return status
  }
}

/** False for an end user, and for a call that an outer gate has refused. */
const hasPrincipal = (call: InterceptedCall): boolean => callerOf(call)?.principal !== undefined

const admittedCaller = (call: InterceptedCall): Caller =>
  must(callerOf(call), 'an admitted call has a caller')

/**
 * The message omits the reason for the denial, which only callers that may read the policy can see
 * (`plasma iam explain`).
 */
function permissionDenied(
  { method }: InterceptedCall,
  { principal, action, resource }: AuthorizationRequest,
  target = `${resource.kind}/${formatName(resource.kind, resource.id)}`,
): Status {
  if (/^(etcdserver|v3lock|v3election)pb\./.test(method.service)) return ETCD_ERRORS.denied
  const text = `${principal.kind}/${principal.id} may not ${action} on ${truncate(target)}`
  return new Status(Code.PERMISSION_DENIED, `iam: denied: ${text}`)
}
