/** Checks the results of keep-alives, TTL queries and lease listings. */

import { keyText, type Timeline } from '../../engine/checkers/timeline.ts'
import type { Violation } from '../../engine/report.ts'
import { type Call, headerOf, isSerializable } from '../workload/history.ts'
import type { LeaseModel } from './lease.ts'
import { describeCall } from './linearizability.ts'

/** A new leader adds an election timeout to every lease. */
const EXTENSION_SECONDS = 1

export function checkLeaseQueries(
  calls: readonly Call[],
  leases: LeaseModel,
  timeline: Timeline,
): Violation[] {
  return calls.flatMap((call) =>
    [...problemsOf(call, calls, leases), ...wrongKeys(call, calls, timeline)].map((problem) => ({
      invariant: 'lease.query',
      message: `${describeCall(call)}: ${problem}`,
      atUs: call.returnUs ?? call.invokeUs,
    })),
  )
}

/**
 * As in etcd, a member lists the leases that it has applied, even if it lags behind. Grants and revocations need not raise
 * the revision, so it is only known to have what had happened when a write of a lower revision began.
 */
function knownUntilUs(listing: Call, calls: readonly Call[]): number {
  const { revision = 0 } = headerOf(listing) ?? {}
  let untilUs = 0
  for (const call of calls) {
    const header = call.type === 'write' && !isSerializable(call) ? headerOf(call) : undefined
    if (header && header.revision < revision) untilUs = Math.max(untilUs, call.invokeUs)
  }
  return untilUs
}

function* problemsOf(call: Call, calls: readonly Call[], leases: LeaseModel): Generator<string> {
  if (call.type === 'keep-alive' && call.outcome?.ok) {
    const { ttl } = call.outcome.value
    const isOwner = call.owner === undefined || call.owner === leases.ownerOf(call.id)
    const granted = isOwner ? leases.ttlOf(call.id) : 0
    if (ttl !== granted && (ttl !== 0 || leases.exists(call.id, call) === true))
      yield `returned a TTL of ${ttl}, expected ${granted}`
  } else if (call.type === 'time-to-live' && call.outcome?.ok) {
    const { ttl, grantedTtl, owner } = call.outcome.value
    if (grantedTtl === 0) {
      if (leases.exists(call.id, call) === true) yield 'did not find the lease'
    } else if (grantedTtl !== leases.ttlOf(call.id) || owner !== leases.ownerOf(call.id))
      yield `returned a granted TTL of ${grantedTtl} and the owner "${owner}"`
    else if (ttl > grantedTtl + EXTENSION_SECONDS) yield `returned a TTL of ${ttl} of ${grantedTtl}`
  } else if (call.type === 'leases' && call.outcome?.ok) {
    const listed = call.outcome.value
    const period = { ...call, invokeUs: knownUntilUs(call, calls) }
    for (const id of leases.ids) {
      const found = listed.filter((lease) => lease.id === id)
      const exists = leases.exists(id, period)
      if (found.length !== Number(exists === 'possibly' ? found.length > 0 : exists))
        yield `listed lease ${id} ${found.length} times`
      if (found.some(({ owner }) => owner !== leases.ownerOf(id)))
        yield `listed the wrong owner of ${id}`
    }
  }
}

/** The keys of a lease must be those of one revision between the earlier calls and the later ones. */
function* wrongKeys(call: Call, calls: readonly Call[], timeline: Timeline): Generator<string> {
  if (call.type !== 'time-to-live' || !call.outcome?.ok || call.outcome.value.grantedTtl === 0)
    return
  const listed = call.outcome.value.keys.map(keyText).sort().join()
  let from = 1
  let to = timeline.last
  for (const other of calls) {
    const revision = other.type === 'write' ? headerOf(other)?.revision : undefined
    if (revision === undefined || isSerializable(other)) continue
    if ((other.returnUs ?? call.invokeUs) < call.invokeUs) from = Math.max(from, revision)
    if (other.invokeUs > (call.returnUs ?? 0)) to = Math.min(to, revision)
  }
  for (let revision = from; revision <= to; revision++) {
    const attached = timeline.range('\0', '\0', revision).filter(({ lease }) => lease === call.id)
    if (listed === (call.keys ? attached : []).map(({ key }) => keyText(key)).join()) return
  }
  yield `listed the keys [${listed}], which the lease had at no revision from ${from} to ${to}`
}
