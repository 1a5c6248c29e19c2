/**
 * Says which of FlareDB's rows keep their values in files (`storage/values/large-values.ts`): the
 * large versions. A version is written once and may stay for years, during which LevelDB would
 * rewrite it many times.
 *
 * Locks stay in LevelDB, because they are gone before their first compaction. So do the rows of
 * eventual namespaces, which are overwritten without being read, so that nobody could count their
 * garbage.
 */

import type { ValueArea } from '../../../storage/values/area.ts'
import { ALL_DATA, isVersionKey } from './keyspace.ts'
import { versionHeaderBytes } from './payloads.ts'

/**
 * A version goes to a file if its record is longer than `largeBytes`. `isUpgraded` says whether the
 * data directory has the version of Plasma 0.6, because Plasma 0.5 cannot follow such a pointer.
 */
export const versionArea = (largeBytes: number, isUpgraded: () => boolean): ValueArea => ({
  series: 'versions',
  range: ALL_DATA,
  headerBytesOf: (payload) => versionHeaderBytes(payload[0] ?? 0),
  // A scan needs one read for each row, and a region already blocks to read a single row from
  // LevelDB.
  mayBlock: true,
  recordsSizes: true,
  belongsInFile: (key, record) => record.length > largeBytes && isVersionKey(key) && isUpgraded(),
})
