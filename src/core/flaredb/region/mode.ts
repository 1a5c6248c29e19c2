/**
 * Changes a region between strong and eventual mode. Log entries first seal the region against
 * writes, then convert its rows to the other format, and then switch the mode. The change can be
 * cancelled until the conversion starts.
 */

import { type Bytes, copyBytes, equalBytes } from '../../../base/bytes.ts'
import { isLive } from '../eventual/rows.ts'
import type { EventualRow, RegionMode } from '../eventual/types.ts'
import type { ModeEntry } from './entry.ts'
import { type ConvertedRow, newVersion, type RegionWrite, type VersionRow } from './rows.ts'
import type { Timestamp } from './types.ts'

export interface ModeState {
  readonly mode: RegionMode
  /** Set once the conversion has started. */
  readonly conversionTs: Timestamp | undefined
}

/** Returns undefined if the entry does not apply in this state. */
export function modeAfter(
  { mode, conversionTs }: ModeState,
  entry: ModeEntry,
): ModeState | undefined {
  const { step, modeEpoch, ts } = entry
  const { epoch, sealed } = mode
  const current = sealed && epoch === modeEpoch && mode.mode !== entry.mode
  switch (step) {
    case 'seal':
      if (sealed || modeEpoch <= epoch || mode.mode === entry.mode) return undefined
      return { mode: { mode: mode.mode, epoch: modeEpoch, sealed: true }, conversionTs: undefined }
    case 'unseal':
      if (modeEpoch <= epoch || conversionTs !== undefined || mode.mode !== entry.mode)
        return undefined
      return { mode: { mode: mode.mode, epoch: modeEpoch, sealed: false }, conversionTs: undefined }
    case 'convert':
      return current && conversionTs === undefined ? { mode, conversionTs: ts } : undefined
    case 'switch':
      if (!current || conversionTs === undefined) return undefined
      return { mode: { mode: entry.mode, epoch, sealed: false }, conversionTs: undefined }
  }
}

/** The progress of a mode change, as reported by the leader. */
export interface ModeProgress {
  readonly mode: RegionMode
  readonly converting: boolean
  /** The stores or local activities that the sealed region must wait for before it converts. */
  readonly blockers: readonly string[]
}

/** Converts eventual rows to one version per key, skipping deleted and expired rows. */
export function convertToVersions(
  rows: readonly EventualRow[],
  ts: Timestamp,
  nowMs: number,
): RegionWrite[] {
  return rows
    .filter((row) => isLive(row, nowMs))
    .map(({ key, value, expiryMs }) => {
      const version = newVersion({ key, commitTs: ts, kind: 'put', value, expiryMs })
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
      this.#key = copyBytes(key)
      if (kind === 'delete' || (expiryMs !== 0 && expiryMs <= nowMs)) continue
      const converted: ConvertedRow = { key, version: commitTs, expiryMs, value }
      writes.push({ row: 'converted', converted })
    }
    return writes
  }
}
