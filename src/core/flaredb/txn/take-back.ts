/**
 * Takes back what a transaction may have locked, which also leaves word that it never commits. Where it was sent to be
 * committed in one phase, and nobody said what came of that, the answers say it.
 */

import type { Timestamp } from '../region/types.ts'
import type { Asking } from './asking.ts'
import type { Batch } from './batches.ts'
import type { TxnAnswer } from './types.ts'

/** Neither: nobody answered, or there was nothing to take back. */
export interface TakenBack {
  /** It was committed in one phase, at this. */
  readonly committed: Timestamp | undefined
  /** A part of it can never be committed any more, and so no whole. */
  readonly rolledBack: boolean
}

export function takeBack(
  start: Timestamp,
  batches: Iterable<Batch>,
  asking: Asking,
  done: (told: TakenBack) => void,
): void {
  let told: TakenBack = { committed: undefined, rolledBack: false }
  let open = 1
  const one = (answer?: TxnAnswer): void => {
    if (answer !== undefined) told = heard(told, answer)
    if (--open === 0) done(told)
  }
  const send = ({ namespace, keys, mutations }: Batch): void => {
    open += 1
    asking.command(namespace, keys, { op: 'rollback', start, keys }, (answer) => {
      if (answer.type === 'moved') asking.group(mutations, all, one)
      else one(answer)
    })
  }
  const all = (parts: Iterable<Batch>): void => {
    for (const part of parts) send(part)
    one()
  }
  all(batches)
}

function heard(told: TakenBack, answer: TxnAnswer): TakenBack {
  if (answer.type !== 'result') return told
  const { result } = answer
  if (result.op === 'rolled-back') return { ...told, rolledBack: true }
  const committed = result.op === 'conflict' && result.reason === 'committed'
  return committed ? { ...told, committed: result.version } : told
}
