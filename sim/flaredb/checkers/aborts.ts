/**
 * Checks that an abort is final on every key: a rollback or a conflict keeps a prewrite that arrives
 * afterwards from locking it. Such a lock would block other transactions until it expires.
 */

import { shownBy, type Violation } from '../../engine/report.ts'
import type { FlareCall, TxnCall } from '../workload/history.ts'
import type { TxnRequest } from '../workload/txn-requests.ts'

/** Well within the router's deadline, after which it may give up on a rollback without sending it. */
const TIMELY_US = 4_000_000

/** No regions may have merged. After a merge, a stale route can make a batch seem to have moved. */
export function checkAborts(
  calls: readonly FlareCall[],
  requests: readonly TxnRequest[],
): Violation[] {
  const byTxn = Map.groupBy(requests, ({ startTs }) => startTs)
  return calls.flatMap((call) =>
    call.type === 'txn' ? checkAbort(call, byTxn.get(call.startTs) ?? []) : [],
  )
}

function checkAbort(call: TxnCall, requests: readonly TxnRequest[]): Violation[] {
  const { outcome, commitUs, returnUs } = call
  if (outcome === undefined || !('type' in outcome) || outcome.type !== 'aborted') return []
  if (commitUs === undefined || returnUs === undefined || returnUs - commitUs > TIMELY_US) return []
  const keysWith = (result: string): string[] =>
    requests
      .filter(({ reply }) => reply?.op === result && reply.atUs <= returnUs)
      .flatMap(({ keys }) => keys)
  const rolledBack = keysWith('rolled-back')
  const rollbacks = requests.filter(({ op }) => op === 'rollback')
  if (rollbacks.some(({ keys }) => keys.some((key) => !rolledBack.includes(key)))) return []
  const fenced = [...rolledBack, ...keysWith('conflict')]
  return requests.flatMap(({ op, keys, sentUs, reply }) => {
    if (op !== 'prewrite' || sentUs <= returnUs) return []
    // A region reports the locks of others first, also for a transaction that is rolled back.
    const isUnfenced = reply?.op === 'locked' && !keys.some((key) => fenced.includes(key))
    if (reply?.op !== 'prewritten' && !isUnfenced) return []
    const effect = isUnfenced ? 'only another lock kept it from locking' : 'it locked'
    const message = `${call.client}: transaction ${call.startTs} was reported as aborted, and then ${effect} ${keys.join(' ')}`
    return [{ invariant: 'flare.abort', message, keys, ...shownBy(call) }]
  })
}
