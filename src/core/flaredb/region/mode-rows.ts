/** What rows of one mode become in the other. */

import { type Bytes, equalBytes } from '../../../base/bytes.ts'
import { isShown } from '../eventual/rows.ts'
import type { EventualRow } from '../eventual/types.ts'
import { type CarriedRow, newVersion, type RegionWrite, type VersionRow } from './rows.ts'
import type { Timestamp } from './types.ts'

/** What an eventual region shows becomes one version of each key; what is deleted has none. */
export function versionsOf(
  rows: readonly EventualRow[],
  at: Timestamp,
  nowMs: number,
): RegionWrite[] {
  return rows
    .filter((row) => isShown(row, nowMs))
    .map(({ key, value, expiryMs }) => {
      const version = newVersion({ key, commit: at, kind: 'put', value, expiryMs })
      return { row: 'version', version }
    })
}

/** Versions in their order, page by page: of each key the newest counts, if it is one that is seen. */
export class NewestShown {
  /** The key that is decided. */
  #key: Bytes | undefined

  take(rows: readonly VersionRow[], nowMs: number): RegionWrite[] {
    const shown: RegionWrite[] = []
    for (const { key, kind, value, expiryMs, commit } of rows) {
      if (kind !== 'put' && kind !== 'delete') continue
      if (this.#key !== undefined && equalBytes(this.#key, key)) continue
      this.#key = key.slice()
      if (kind === 'delete' || (expiryMs !== 0 && expiryMs <= nowMs)) continue
      const carried: CarriedRow = { key, version: commit, expiryMs, value }
      shown.push({ row: 'carried', carried })
    }
    return shown
  }
}
