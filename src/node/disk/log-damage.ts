/** Keeps a node from starting on a store whose write-ahead log has lost acknowledged records. */

import { join } from 'node:path'
import type { Log } from '../../base/ports.ts'
import { findLogDamage } from '../../storage/level/log-check.ts'
import { NodeError } from '../error.ts'

/** Runs before LevelDB opens its log, because LevelDB silently drops damaged records. */
export function checkLogDamage(
  { storeDirectory: directory, sync }: { readonly storeDirectory: string; readonly sync: boolean },
  log: Log,
): void {
  // An unsynced log can have holes anywhere after a power cut.
  const damage = sync ? findLogDamage(directory) : undefined
  if (damage === undefined) return
  const { file, offset, acknowledged } = damage
  const problem = `${join(directory, file)} has a damaged record at byte ${offset}`
  if (acknowledged)
    throw new NodeError(`${problem}; start with --rejoin to resynchronize from the other nodes`)
  log.warn(
    { file, at: offset },
    'dropping a torn write at the end of the log, probably after a power failure',
  )
}
