/** `iam.v1.IamAuthz`: decisions, one or many, explained, the other way round, and as they would be. */

import { decide } from '../../core/iam/decide.ts'
import { explain } from '../../core/iam/explain.ts'
import type { Outcome } from '../../core/iam/outcome.ts'
import { Tenancy } from '../../core/iam/policy/tenancy.ts'
import { whatCan, whoCan } from '../../core/iam/reverse.ts'
import type { Snapshot } from '../../core/iam/snapshot.ts'
import type { Asked } from '../../core/iam/types.ts'
import { type Method, service } from '../../rpc/grpc/service.ts'
import { Status } from '../../rpc/grpc/status.ts'
import { type Consistency, IamAuthzDefinition } from '../../rpc/proto/iam/v1/iam.ts'
import { toNumber } from '../chainfire/kv-requests.ts'
import { wantedBy } from '../gate/rules/iam.ts'
import { SYSTEM_ITSELF } from '../gate/rules/rule.ts'
import { answerOf, explanationOf, heldOf } from './answers.ts'
import { eachIn, wirePrincipal } from './formats/shapes.ts'
import { operationOf, refusalOf } from './operations.ts'
import { pageOf } from './paging.ts'
import { Asker, aboutWhom, contextOf, isSelf, NOT_ABOUT_OTHERS, placeOf } from './questions.ts'
import type { PolicyCache } from './state/policy-cache.ts'
import { invalid, naming, statusOf } from './statuses.ts'
import { watchPolicy } from './watch-policy.ts'

const BATCH_MAX = 1_000

export function authzService(policy: PolicyCache): readonly Method[] {
  return service(IamAuthzDefinition, {
    authorize: (request, call) =>
      naming(async () => {
        const snapshot = await snapshotFor(policy, request.consistency)
        if (snapshot instanceof Status) return snapshot
        const asked = new Asker(call, snapshot, policy).asked(request)
        return asked instanceof Status ? asked : answerOf(decide(snapshot, asked))
      }),

    batchAuthorize: ({ requests, consistency }, call) =>
      naming(async () => {
        if (requests.length > BATCH_MAX) return invalid('requests', `${BATCH_MAX} at most`)
        const snapshot = await snapshotFor(policy, consistency)
        if (snapshot instanceof Status) return snapshot
        const asked = new Asker(call, snapshot, policy).all('requests', requests)
        if (asked instanceof Status) return asked
        const revision = BigInt(snapshot.revision)
        return { responses: asked.map((each) => answerOf(decide(snapshot, each), revision)) }
      }),

    explain: (request, call) =>
      naming(async () => {
        const snapshot = await snapshotFor(policy, request.consistency)
        if (snapshot instanceof Status) return snapshot
        const asker = new Asker(call, snapshot, policy)
        const asked = asker.asked(request)
        // Which rules there are is for those to know who look after them.
        if (asked instanceof Status || !asker.mayAsk(asked)) return NOT_ABOUT_OTHERS
        return explanationOf(explain(snapshot, asked))
      }),

    whoCan: (request, call) =>
      naming(async () => {
        const page = pageOf(request)
        const snapshot = await snapshotFor(policy, request.consistency)
        if (snapshot instanceof Status) return snapshot
        const place = placeOf(request.resource, policy)
        if (!new Asker(call, snapshot, policy).mayAsk(place)) return NOT_ABOUT_OTHERS
        const asked = {
          action: request.action,
          ...place,
          context: contextOf(request.context, call),
        }
        const { principals, next = '' } = whoCan(snapshot, asked, page)
        return {
          principals: principals.map(wirePrincipal),
          nextPageToken: next,
          revision: BigInt(snapshot.revision),
        }
      }),

    whatCan: (request, call) =>
      naming(async () => {
        const page = pageOf(request)
        const snapshot = await snapshotFor(policy, request.consistency)
        if (snapshot instanceof Status) return snapshot
        const principal = aboutWhom(request.principal, call)
        const place = placeOf(request.resource, policy)
        const asker = new Asker(call, snapshot, policy)
        if (!isSelf(principal, call) && !asker.mayAsk(place)) return NOT_ABOUT_OTHERS
        const told = whatCan(snapshot, principal, place.resource, Date.now(), page)
        return {
          held: told.held.map(heldOf),
          guardrails: [...told.guardrails],
          nextPageToken: told.next ?? '',
          revision: BigInt(snapshot.revision),
        }
      }),

    simulate: ({ operations, questions }, call) =>
      naming(async () => {
        if (questions.length > BATCH_MAX) return invalid('questions', `${BATCH_MAX} at most`)
        const now = await snapshotFor(policy, { atLeast: 0n, full: true })
        if (now instanceof Status) return now
        // What a change would run into tells of others' records.
        const places = operations.flatMap(wantedBy)
        const asking = places.length > 0 ? places : [{ resource: SYSTEM_ITSELF }]
        const asker = new Asker(call, now, policy)
        if (!asking.every((place) => asker.mayAsk(place))) return NOT_ABOUT_OTHERS
        const tried = policy.validate(
          eachIn('operations', operations, operationOf),
          call.caller && { ...call.caller, sourceIp: call.peer.address },
          Date.now(),
        )
        if (!tried.ok) return refusalOf(tried)
        const then = policy.book.after(tried.draft)
        const before = asker.all('questions', questions)
        if (before instanceof Status) return before
        // The change may give keys to another project.
        const tenancy = new Tenancy(tried.draft.all('project'))
        const after = new Asker(call, now, tenancy).all('questions', questions)
        if (after instanceof Status) return after
        const answers = before.map((each, at) => ({
          before: answerOf(decide(now, each)),
          after: answerOf(decide(then, after[at] as Asked)),
        }))
        return { answers }
      }),

    watchPolicy: watchPolicy(policy),
  })
}

/** As new as the caller wants it. */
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
