/**
 * `access: iam`: who asks must prove it, and each thing that a request wants must be allowed by the policy as this node
 * knows it. Without a policy that was confirmed lately nothing is allowed, and that is told apart from a refusal. Whoever is
 * allowed more than his share of calls is told to wait.
 */

import { must } from '../../base/assert.ts'
import type { Meter } from '../../base/ports/meter.ts'
import type { AuditRecord } from '../../core/iam/audit/record.ts'
import { decide } from '../../core/iam/decide.ts'
import type { Snapshot } from '../../core/iam/snapshot.ts'
import { type Allowance, Spent } from '../../core/iam/spent.ts'
import { subjectOf } from '../../core/iam/token/claims.ts'
import type { Asked, ResourceRef, Scope } from '../../core/iam/types.ts'
import { writtenId } from '../../core/iam/written-id.ts'
import { Code, type CodeNumber, Status } from '../../rpc/grpc/status.ts'
import type { ChangePoller } from '../iam/state/change-poller.ts'
import type { Authenticator, Caller } from './caller.ts'
import {
  decisionRecord,
  type GateAudit,
  NO_ROOM,
  provenRecord,
  strangerRecord,
} from './decisions.ts'
import type { Asking, Authorizer, Gate, Verdict } from './gate.ts'
import { RULES } from './rules/all.ts'
import { ANYBODY, type Wanted } from './rules/rule.ts'
import { isStanding, StandingCalls } from './standing-calls.ts'

export interface GatePolicy {
  /** Undefined: unknown, or not confirmed for too long. */
  readonly snapshot: Snapshot | undefined
  /** Where what the cluster keeps belongs: its org and project, or what projects have of a range that none has all of. */
  located(resource: ResourceRef): Pick<Asked, 'resource' | 'parts'>
  readonly poller: Pick<ChangePoller, 'listen'>
}

const UNKNOWN_POLICY = new Status(
  Code.UNAVAILABLE,
  'iam: unavailable: this node has not heard of the policy for too long: ask another one',
)
const decisions = (outcome: string): string => `plasma_iam_decisions_total{outcome="${outcome}"}`
const OUTCOMES: Partial<Record<CodeNumber, string>> = {
  [Code.OK]: decisions('allowed'),
  [Code.PERMISSION_DENIED]: decisions('denied'),
  [Code.UNAVAILABLE]: decisions('unavailable'),
}
const UNPROVEN = decisions('unproven')

const NO_RULE = new Status(Code.PERMISSION_DENIED, 'iam: denied: nobody may call this method')
/** As etcd says it: its clients compare the text. */
const ETCD_DENIED = new Status(Code.PERMISSION_DENIED, 'etcdserver: permission denied')

const TOO_MANY = new Status(Code.RESOURCE_EXHAUSTED, 'etcdserver: too many requests')

/** The kinds that a project owns through its resource patterns. No pattern moves a lease or the system into a project. */
const OWNED_BY_PATTERN: ReadonlySet<string> = new Set(['key', 'namespace'])

export interface IamGateParts {
  readonly policy: GatePolicy
  readonly authenticator: Authenticator
  readonly audit: GateAudit
  readonly meter: Meter
  /** Of one caller on this thread; 0: any number. */
  readonly callsPerSecond: number
}

export class IamGate implements Gate, Authorizer {
  readonly authorizer: Authorizer = this
  readonly #policy: GatePolicy
  readonly #authenticator: Authenticator
  readonly #meter: Meter
  readonly #standing = new StandingCalls((call, wanted) => this.#ask(call, wanted, true))
  readonly #audit: GateAudit
  readonly #calls = new Spent()
  readonly #allowance: Allowance

  constructor({ policy, authenticator, audit, meter, callsPerSecond }: IamGateParts) {
    this.#policy = policy
    this.#meter = meter
    this.#authenticator = authenticator
    policy.poller.listen({ onReload() {}, onRow() {}, onRevision: () => this.#standing.look() })
    this.#audit = audit
    this.#allowance = { most: callsPerSecond, eachMs: 1000 / callsPerSecond }
  }

  admit(call: Asking, request: unknown): Verdict | Promise<Verdict> {
    const { method } = call
    const rule = RULES.get(`${method.service}/${method.name}`)
    if (rule === undefined) return NO_RULE
    if (rule === ANYBODY) return undefined
    const wanted = rule(request)
    const beganMs = performance.now()
    const verdict = this.#ask(call, wanted)
    const answer = (status: Verdict): Verdict => {
      const rejection = this.#counted(status, beganMs) ?? this.#limited(call)
      if (rejection === undefined && isStanding(call)) this.#standing.admitted(call, wanted)
      return rejection
    }
    return verdict instanceof Promise ? verdict.then(answer) : answer(verdict)
  }

  require(call: Asking, wanted: readonly Wanted[]): Verdict {
    return this.#judge(call, callerOf(call), wanted, false)
  }

  allows(call: Asking, wanted: Wanted): boolean {
    const { snapshot } = this.#policy
    return snapshot !== undefined && decide(snapshot, this.#asked(call, wanted)).allowed
  }

  scopesOf(call: Asking, { action, resource }: Wanted): readonly Scope[] {
    if (this.allows(call, { action, resource })) return [{}]
    const scopes = new Map<string, Scope>()
    for (const { scope } of this.#policy.snapshot?.rightsOf(callerOf(call).principal).allows ??
      []) {
      const { org, project } = scope
      if (org !== undefined)
        scopes.set(`${org}/${project ?? ''}`, { org, ...(project && { project }) })
    }
    return [...scopes.values()].filter((scope) =>
      this.allows(call, { action, resource: { ...resource, ...scope } }),
    )
  }

  #asked(call: Asking, wanted: Wanted, nowMs = Date.now()): Asked {
    const { principal, ceiling } = callerOf(call)
    const { action, inAnyScope } = wanted
    const resource = inAnyScope
      ? { ...wanted.resource, ...this.scopesOf(call, wanted)[0] }
      : wanted.resource
    return {
      principal,
      action,
      context: { nowMs, sourceIp: call.peer.address },
      ...(OWNED_BY_PATTERN.has(resource.kind) ? this.#policy.located(resource) : { resource }),
      ...(ceiling && { ceiling }),
    }
  }

  #limited({ caller }: Asking): Verdict {
    if (this.#allowance.most === 0 || caller === undefined) return undefined
    const name = subjectOf(caller.principal)
    const nowMs = performance.now()
    if (!this.#calls.isAll(name, this.#allowance, nowMs)) {
      this.#calls.add(name, this.#allowance, nowMs)
      return undefined
    }
    this.#meter.count('plasma_iam_calls_held_back_total')
    return TOO_MANY
  }

  #counted(verdict: Verdict, beganMs: number): Verdict {
    this.#meter.count(OUTCOMES[verdict?.code ?? Code.OK] ?? UNPROVEN)
    this.#meter.observe('plasma_iam_decision_seconds', (performance.now() - beganMs) / 1000)
    return verdict
  }

  /** `again`: it was let in before. That it still may is no news for the audit; streams are looked at every second. */
  #ask(call: Asking, wanted: readonly Wanted[], again = false): Verdict | Promise<Verdict> {
    const caller = this.#authenticator.whoAsks(call, isStanding(call) ? call.caller : undefined)
    const judge = (who: Caller | Status): Verdict =>
      who instanceof Status ? this.#turnAway(call, who) : this.#judge(call, who, wanted, again)
    return caller instanceof Promise ? caller.then(judge) : judge(caller)
  }

  #judge(call: Asking, caller: Caller, wanted: readonly Wanted[], again: boolean): Verdict {
    call.caller = caller
    const { snapshot } = this.#policy
    if (snapshot === undefined) return UNKNOWN_POLICY
    const nowMs = Date.now()
    const noted = (record: () => AuditRecord): boolean => again || this.#audit.recordAllowed(record)
    if (wanted.length === 0) {
      return noted(() => provenRecord(call, caller, nowMs)) ? undefined : NO_ROOM
    }
    for (const each of wanted) {
      const asked = this.#asked(call, each, nowMs)
      const decision = decide(snapshot, asked)
      if (!decision.allowed) {
        this.#audit.recordDenied(decisionRecord(call, asked, decision))
        return refusal(call, asked)
      }
      if (!noted(() => decisionRecord(call, asked, decision))) return NO_ROOM
    }
    return undefined
  }

  #turnAway(call: Asking, status: Status): Status {
    this.#audit.recordDenied(strangerRecord(call, status, Date.now()))
    return status
  }
}

const callerOf = ({ caller }: Asking): Caller => must(caller, 'an admitted call has a caller')

/** What is refused is named, why is not: that is for those who may read the policy (`plasma iam explain`). */
function refusal({ method }: Asking, { principal, action, resource }: Asked): Status {
  if (method.service.startsWith('etcdserverpb.')) return ETCD_DENIED
  const what = `${resource.kind}/${writtenId(resource.kind, resource.id)}`
  const text = `${principal.kind}/${principal.id} may not ${action} on ${what}`
  return new Status(Code.PERMISSION_DENIED, `iam: denied: ${text}`)
}
