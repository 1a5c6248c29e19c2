import { type Bytes, equalBytes } from '../../../base/bytes.ts'
import { isShown } from '../eventual/rows.ts'
import type { EventualRow } from '../eventual/types.ts'
import { type ConvertedRow, newVersion, type RegionWrite, type VersionRow } from './rows.ts'
import type { Timestamp } from './types.ts'

/** Converts eventual rows to one version per key, skipping deleted and expired rows. */
export function convertToVersions(
  rows: readonly EventualRow[],
  at: Timestamp,
  nowMs: number,
): RegionWrite[] {
  return rows
    .filter((row) => isShown(row, nowMs))
    .map(({ key, value, expiryMs }) => {
      const version = newVersion({ key, commitTs: at, kind: 'put', value, expiryMs })
      return { row: 'version', version }
    })
}

/**
 * Converts versions to eventual rows, keeping each key's newest visible value. Pages must arrive in
 * disk order.
 */
export class EventualConverter {
  /** The last key that was converted or skipped. */
  #key: Bytes | undefined

  convert(rows: readonly VersionRow[], nowMs: number): RegionWrite[] {
    const writes: RegionWrite[] = []
    for (const { key, kind, value, expiryMs, commitTs } of rows) {
      if (kind !== 'put' && kind !== 'delete') continue
      if (this.#key !== undefined && equalBytes(this.#key, key)) continue
      this.#key = key.slice()
      if (kind === 'delete' || (expiryMs !== 0 && expiryMs <= nowMs)) continue
      const carried: ConvertedRow = { key, version: commitTs, expiryMs, value }
      writes.push({ row: 'carried', carried })
    }
    return writes
  }
}
