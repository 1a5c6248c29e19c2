/** `iam.v1.IamAuthz`: authorization decisions, explanations, reverse queries and simulation. */

import {
  type Consistency,
  IamAuthzDefinition,
  type WatchPolicyRequest,
  type WatchPolicyResponse,
} from '../../../generated/proto/iam/v1/iam.ts'
import type { RandomBytes } from '../../base/ports.ts'
import type { Outcome } from '../../core/access/outcome.ts'
import { decide } from '../../core/iam/decide.ts'
import { knownTo } from '../../core/iam/disclosure.ts'
import { explain } from '../../core/iam/explain.ts'
import { BOOTSTRAP_USER, hasAdministrator } from '../../core/iam/policy/lockout.ts'
import { isPrincipal } from '../../core/iam/policy/requirements.ts'
import { Tenancy } from '../../core/iam/policy/tenancy.ts'
import { whatCan, whoCan } from '../../core/iam/reverse.ts'
import type { Snapshot } from '../../core/iam/snapshot.ts'
import { MAX_CALL_STEPS, withinSteps } from '../../core/iam/step-limit.ts'
import type { AuthorizationRequest, Decision } from '../../core/iam/types.ts'
import { MAX_BATCH, mapField, wirePrincipal } from '../../formats/iam/fields.ts'
import {
  type Method,
  type StreamingCall,
  type StreamingHandler,
  service,
} from '../../rpc/grpc/service.ts'
import { Status } from '../../rpc/grpc/status.ts'
import { grantorOf } from '../access/gate.ts'
import { SYSTEM_RESOURCE } from '../access/rule.ts'
import { toNumber } from '../limits.ts'
import { AUDIT_FULL, type GateAudit } from './audit-records.ts'
import {
  auditDecisions,
  contextOf,
  isSelf,
  parseTarget,
  QUERY_DENIED,
  RequestParser,
  subjectOfRequest,
  wireDecision,
  wireExplanation,
  wireHeldPermission,
} from './authz-requests.ts'
import {
  auditRefusal,
  catchInvalidField,
  changeErrorStatus,
  invalid,
  MAX_OPERATIONS,
  pageOf,
  parseOperation,
  statusOf,
} from './handler-support.ts'
import { accessForOperation } from './rules.ts'
import type { PolicyCache } from './state/policy-cache.ts'

type WatchCall = StreamingCall<WatchPolicyResponse>

/** Streams the current policy revision and later ones. */
function watchPolicy(
  policy: PolicyCache,
): StreamingHandler<WatchPolicyRequest, WatchPolicyResponse> {
  /** A slow stream skips to the newest revision once it has drained. */
  const calls = new Map<WatchCall, { sent: bigint; slow: boolean }>()
  const notify = (): void => {
    const revision = BigInt(policy.records.revision)
    for (const [call, stream] of calls) {
      if (stream.slow || stream.sent === revision) continue
      stream.sent = revision
      stream.slow = !call.send({ revision })
    }
  }
  policy.poller.listen({ onReload() {}, onRow() {}, onRevision: notify })
  return (call) => ({
    message() {
      calls.set(call, { sent: -1n, slow: false })
      void policy.newest().then(notify)
    },
    drained() {
      const stream = calls.get(call)
      if (stream === undefined) return
      stream.slow = false
      notify()
    },
    aborted: () => calls.delete(call),
  })
}

/** `audit` is undefined with `access: open`. */
export function authzService(
  policy: PolicyCache,
  audit: GateAudit | undefined,
  randomBytes: RandomBytes,
): readonly Method[] {
  return service(IamAuthzDefinition, {
    authorize: (request, call) =>
      catchInvalidField(async () => {
        const snapshot = await snapshotFor(policy, request.consistency)
        if (snapshot instanceof Status) return snapshot
        const parser = new RequestParser(call, snapshot, policy, audit)
        const parsed = parser.parse(request)
        if (parsed instanceof Status) return parsed
        const decision = decide(snapshot, parsed)
        return auditDecisions(audit, call, [parsed], [decision])
          ? wireDecision(parser.reveal(parsed, decision))
          : AUDIT_FULL
      }),

    batchAuthorize: ({ requests, consistency }, call) =>
      catchInvalidField(async () => {
        if (requests.length > MAX_BATCH)
          return invalid('requests', `must have at most ${MAX_BATCH} entries`)
        const snapshot = await snapshotFor(policy, consistency)
        if (snapshot instanceof Status) return snapshot
        const parser = new RequestParser(call, snapshot, policy, audit)
        return answerBatch('requests', () => {
          const parsed = parser.parseAll('requests', requests)
          if (parsed instanceof Status) return parsed
          const decisions = parsed.map((each) => decide(snapshot, each))
          if (!auditDecisions(audit, call, parsed, decisions)) return AUDIT_FULL
          const revision = BigInt(snapshot.revision)
          const shown = parsed.map((each, index) =>
            parser.reveal(each, decisions[index] as Decision),
          )
          return { responses: shown.map((each) => wireDecision(each, revision)) }
        })
      }),

    explain: (request, call) =>
      catchInvalidField(async () => {
        const snapshot = await snapshotFor(policy, request.consistency)
        if (snapshot instanceof Status) return snapshot
        const parser = new RequestParser(call, snapshot, policy, audit)
        const parsed = parser.parse(request)
        // An explanation reveals rules, so even one about the caller needs `iam:decision:ask`.
        if (parsed instanceof Status || !parser.mayQuery(parsed)) return QUERY_DENIED
        return wireExplanation(explain(snapshot, parsed))
      }),

    whoCan: (request, call) =>
      catchInvalidField(async () => {
        const page = pageOf(request)
        const snapshot = await snapshotFor(policy, request.consistency)
        if (snapshot instanceof Status) return snapshot
        const target = parseTarget(request.resource, policy)
        if (!new RequestParser(call, snapshot, policy, audit).mayQuery(target)) return QUERY_DENIED
        const parsed = {
          action: request.action,
          ...target,
          context: contextOf(request.context, call),
        }
        const { principals, next = '' } = whoCan(snapshot, parsed, page)
        // The bootstrap user's binding lasts a day, but an administrator ends its credentials.
        const usable = principals.filter(
          (each) => !isPrincipal(BOOTSTRAP_USER)(each) || !hasAdministrator(policy.records),
        )
        return {
          principals: usable.map(wirePrincipal),
          nextPageToken: next,
          revision: BigInt(snapshot.revision),
        }
      }),

    whatCan: (request, call) =>
      catchInvalidField(async () => {
        const page = pageOf(request)
        const snapshot = await snapshotFor(policy, request.consistency)
        if (snapshot instanceof Status) return snapshot
        const principal = subjectOfRequest(request.principal, call)
        const target = parseTarget(request.resource, policy)
        const parser = new RequestParser(call, snapshot, policy, audit)
        if (!isSelf(principal, call) && !parser.mayQuery(target)) return QUERY_DENIED
        const nowMs = call.clock.wallMs()
        const isShown = parser.isTrusted(target) ? undefined : knownTo(snapshot, principal, nowMs)
        const result = whatCan(snapshot, principal, target.resource, nowMs, page, isShown)
        return {
          held: result.held.map(wireHeldPermission),
          guardrails: [...result.guardrails],
          nextPageToken: result.next ?? '',
          revision: BigInt(snapshot.revision),
        }
      }),

    simulate: ({ operations, questions }, call) =>
      catchInvalidField(async () => {
        if (questions.length > MAX_BATCH)
          return invalid('questions', `must have at most ${MAX_BATCH} entries`)
        if (operations.length > MAX_OPERATIONS)
          return invalid('operations', `must have at most ${MAX_OPERATIONS} entries`)
        const current = await snapshotFor(policy, { atLeast: 0n, full: true })
        if (current instanceof Status) return current
        // Validation errors can reveal other principals' records.
        const targets = operations.flatMap(accessForOperation)
        const required = targets.length > 0 ? targets : [{ resource: SYSTEM_RESOURCE }]
        const parser = new RequestParser(call, current, policy, audit)
        const refusal = answerBatch('operations', () =>
          required.every((target) => parser.mayQuery(target)) ? undefined : QUERY_DENIED,
        )
        if (refusal !== undefined) return refusal
        const validated = policy.validate(
          mapField('operations', operations, (each) => parseOperation(each, randomBytes)),
          grantorOf(call),
          call.clock.wallMs(),
        )
        if (!validated.ok) {
          auditRefusal(audit, call, targets[validated.operation ?? 0], validated.problem)
          return changeErrorStatus(validated)
        }
        const simulated = policy.records.preview(validated.draft)
        return answerBatch('questions', () => {
          const before = parser.parseAll('questions', questions)
          if (before instanceof Status) return before
          // The change may move keys to another project.
          const tenancy = new Tenancy(validated.draft.all('project'))
          const after = new RequestParser(call, current, tenancy, audit).parseAll(
            'questions',
            questions,
          )
          if (after instanceof Status) return after
          const answer = (snapshot: Snapshot, request: AuthorizationRequest) =>
            wireDecision(parser.reveal(request, decide(snapshot, request), snapshot))
          const answers = before.map((each, index) => ({
            before: answer(current, each),
            after: answer(simulated, after[index] as AuthorizationRequest),
          }))
          return { answers }
        })
      }),

    watchPolicy: watchPolicy(policy),
  })
}

/** Runs `answer`, which makes many decisions, unless they take too many steps together. */
const answerBatch = <T>(field: string, answer: () => T | Status): T | Status =>
  withinSteps(MAX_CALL_STEPS, answer, () =>
    invalid(field, 'take too long to decide together; send fewer of them in one call'),
  )

/** Returns a snapshot with the requested consistency. */
async function snapshotFor(
  policy: PolicyCache,
  consistency: Consistency | undefined,
): Promise<Snapshot | Status> {
  const { atLeast = 0n, full = false } = consistency ?? {}
  const { snapshot } = policy
  if (!full && snapshot !== undefined && snapshot.revision >= Number(atLeast)) return snapshot
  const found: Outcome<Snapshot> = await (full || atLeast === 0n
    ? policy.newest()
    : policy.atLeast(toNumber(atLeast)))
  return found.ok ? found.value : statusOf(found.problem)
}
