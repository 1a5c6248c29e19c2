import type { Timestamp } from '../region/types.ts'
import type { PendingRequests } from './asking.ts'
import type { Batch } from './batches.ts'
import type { TxnResponse } from './types.ts'

/** Neither field is set if no region responded or there was nothing to roll back. */
export interface RollbackResult {
  /** The commit timestamp, if the transaction had committed in one phase. */
  readonly committed: Timestamp | undefined
  /** At least one batch is rolled back, so the transaction can never commit. */
  readonly rolledBack: boolean
}

/**
 * Rolls back the batches that may hold locks. The responses also reveal the outcome of an
 * unanswered one-phase commit.
 */
export function rollBack(
  startTs: Timestamp,
  batches: Iterable<Batch>,
  requests: PendingRequests,
  done: (outcome: RollbackResult) => void,
): void {
  let outcome: RollbackResult = { committed: undefined, rolledBack: false }
  let pending = 1
  const finishOne = (response?: TxnResponse): void => {
    if (response !== undefined) outcome = addResponse(outcome, response)
    if (--pending === 0) done(outcome)
  }
  const send = ({ namespace, keys, mutations }: Batch): void => {
    pending += 1
    requests.command(namespace, keys, { op: 'rollback', startTs, keys }, (response) => {
      if (response.type === 'moved') requests.group(mutations, sendAll, finishOne)
      else finishOne(response)
    })
  }
  const sendAll = (parts: Iterable<Batch>): void => {
    for (const part of parts) send(part)
    finishOne()
  }
  sendAll(batches)
}

function addResponse(outcome: RollbackResult, response: TxnResponse): RollbackResult {
  if (response.type !== 'result') return outcome
  const { result } = response
  if (result.op === 'rolled-back') return { ...outcome, rolledBack: true }
  const committed = result.op === 'conflict' && result.reason === 'committed'
  return committed ? { ...outcome, committed: result.version } : outcome
}
