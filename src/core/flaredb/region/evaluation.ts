import type { Bytes } from '../../../base/bytes.ts'
import type { RegionEntry } from './entry.ts'
import type { LiveVersion } from './evaluate/newest.ts'
import type { VersionRow, VersionSpan } from './rows.ts'
import type { RegionCommand, RegionQuery, RegionError, CommandResult, Timestamp } from './types.ts'

export type EvaluatorEffect =
  /** Read one page and call `onRead`. A task may have several reads in flight. */
  | {
      readonly type: 'read'
      readonly taskId: number
      readonly readId: number
      readonly span: VersionSpan
    }
  /** Allocate a new timestamp and call `onTimestamp`. */
  | { readonly type: 'stamp'; readonly taskId: number }
  /**
   * Propose the entry at once, in effect order, and later call `onApplied` or `onDropped`. Unless
   * it is dropped, the command may take effect.
   */
  | { readonly type: 'propose'; readonly taskId: number; readonly entry: RegionEntry }
  | { readonly type: 'answer'; readonly taskId: number; readonly result: CommandResult }
  /** The command had no effect. The actor fills in the regions of an `epoch` error. */
  | { readonly type: 'refuse'; readonly taskId: number; readonly error: RegionError }
  /** This leader will not learn the entry's outcome, or the command was only partly applied. */
  | { readonly type: 'undetermined'; readonly taskId: number }


/** Whether the region chooses the command's commit timestamp. */
export function needsTimestamp(command: RegionCommand): boolean {
  switch (command.op) {
    case 'write':
    case 'delete-range':
      return true
    case 'prewrite':
      return command.onePhase
    default:
      return false
  }
}
