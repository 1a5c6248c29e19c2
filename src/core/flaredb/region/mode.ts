/**
 * Changes a region between strong and eventual mode. The log first seals the region, then converts
 * its rows to the other format (`carry`), then switches. The change can be cancelled until the
 * conversion starts.
 */

import type { RegionMode } from '../eventual/types.ts'
import type { Size } from './entry.ts'
import type { NamespaceMode, Timestamp } from './types.ts'

/** A step of a mode change. Checks `version` and the mode epoch. */
export interface ModeEntry {
  readonly type: 'mode'
  readonly version: number
  /** 0 for the steps that the region proposes itself during the conversion. */
  readonly driverEpoch: number
  readonly step: 'seal' | 'unseal' | 'carry' | 'switch'
  /** The target mode, or the current one for `unseal`. */
  readonly mode: NamespaceMode
  readonly modeEpoch: number
  /** For `carry`: the commit timestamp of rows that are converted to versions. */
  readonly at: Timestamp
  /** For `switch`: the size of the converted rows. */
  readonly size: Size
}

export interface ModeState {
  readonly mode: RegionMode
  /** Set once the conversion has started. */
  readonly conversionTs: Timestamp | undefined
}

/** Returns undefined if the entry does not apply in this state. */
export function modeAfter({ mode, conversionTs }: ModeState, entry: ModeEntry): ModeState | undefined {
  const { step, modeEpoch, at } = entry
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
    case 'carry':
      return current && conversionTs === undefined ? { mode, conversionTs: at } : undefined
    case 'switch':
      if (!current || conversionTs === undefined) return undefined
      return { mode: { mode: entry.mode, epoch, sealed: false }, conversionTs: undefined }
  }
}

/** The progress of a mode change, as reported by the leader. */
export interface ModeProgress {
  readonly mode: RegionMode
  readonly carrying: boolean
  /** What the sealed region waits for before converting: store names or local activities. */
  readonly waits: readonly string[]
}
