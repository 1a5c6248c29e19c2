import type { Bytes } from '../../../base/bytes.ts'
import type { CommandResult } from '../region/types.ts'
import type { TxnResponse, TxnOutcome } from './types.ts'

export type Aborted = Extract<TxnOutcome, { type: 'aborted' }>

export const aborted = (
  reason: Aborted['reason'],
  key: Bytes | undefined,
  text: string,
  retryable: boolean,
): Aborted => ({ type: 'aborted', reason, key, text, retryable })

export const abortOnFailure = (response: TxnResponse): Aborted =>
  aborted('failed', undefined, response.type === 'failed' ? response.text : 'the request timed out', true)

export function abortOnConflict({ reason, key }: Extract<CommandResult, { op: 'conflict' }>): Aborted {
  switch (reason) {
    case 'exists':
      return aborted('exists', key, 'the key to insert already exists', false)
    case 'newer-version':
      return aborted('conflict', key, 'another transaction wrote the key after this one started', true)
    case 'rolled-back':
      return aborted('rolled-back', key, "the transaction's locks expired and it was rolled back", true)
    case 'commit-too-low':
    case 'committed':
      return aborted('failed', key, "the region's record of the transaction is inconsistent", false)
  }
}
