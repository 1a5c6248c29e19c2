import type { KeyText } from '../../../chainfire/mvcc/key-text.ts'
import type { SessionResult, Size } from '../entry.ts'
import type { LockTable } from '../lock-table.ts'
import type { RegionWrite } from '../rows.ts'
import type { SessionTable } from '../sessions.ts'
import type { RegionError, CommandResult, Timestamp } from '../types.ts'
import type { VersionLoader } from './knowledge.ts'

export interface EvalContext {
  readonly locks: LockTable
  readonly sessions: SessionTable
  readonly loader: VersionLoader
  /** Allocated after the command arrived. `NO_TS` if the command needs none. */
  readonly ts: Timestamp
  /** Transactions that started at or below this can no longer lock or commit. */
  readonly safePoint: Timestamp
  /** New locks must commit above this, because earlier reads did not see them. */
  readonly maxReadTs: Timestamp
  /**
   * Returns the lowest valid commit timestamp for these keys, or undefined if a newer timestamp is
   * needed.
   */
  chooseCommitTs(keyTexts: readonly KeyText[], atLeast: Timestamp): Timestamp | undefined
}

export type Decision =
  /** Evaluate again after loading the missing versions. */
  | { readonly type: 'wait' }
  | { readonly type: 'stamp' }
  | { readonly type: 'answer'; readonly result: CommandResult }
  | { readonly type: 'refuse'; readonly error: RegionError }
  | Proposal

export interface Proposal {
  readonly type: 'propose'
  readonly writes: readonly RegionWrite[]
  /** The reply to send once the entry is applied. */
  readonly result: CommandResult
  /** Set if the region chose the commit timestamp. Reads at or above it must wait for the entry. */
  readonly commitTs?: Timestamp
  readonly sessionResults?: readonly SessionResult[]
  readonly freed?: Size
  readonly safePoint?: Timestamp
  /** Set if the command does not fit in one entry: it resumes at this key index. */
  readonly resumeIndex?: number
}

export const NEEDS_READ: Decision = { type: 'wait' }
export const NEEDS_TIMESTAMP: Decision = { type: 'stamp' }
export const reply = (result: CommandResult): Decision => ({ type: 'answer', result })
