/**
 * A region on its way from one mode to the other, as its log has it: sealed first, then carried, which writes its rows
 * anew as the other mode keeps them, then switched. Until it is carried it can be taken back.
 */

import type { RegionMode } from '../eventual/types.ts'
import type { Size } from './entry.ts'
import type { NamespaceMode, Timestamp } from './types.ts'

/** Checks `version`. What came too late for its epoch of the mode changes nothing. */
export interface ModeEntry {
  readonly type: 'mode'
  readonly version: number
  /** 0: the region's own, once it was ordered to carry. */
  readonly driverEpoch: number
  readonly step: 'seal' | 'unseal' | 'carry' | 'switch'
  /** Where it goes, or, of an `unseal`, stays. */
  readonly mode: NamespaceMode
  readonly modeEpoch: number
  /** Of `carry`: versions of carried rows, where those have none of their own. */
  readonly at: Timestamp
  /** Of `switch`: what was carried. */
  readonly size: Size
}

export interface Moding {
  readonly mode: RegionMode
  /** Rows are being carried; undefined: not yet. */
  readonly carriedAt: Timestamp | undefined
}

/** Undefined: the entry comes too late, or too early. */
export function modeAfter({ mode, carriedAt }: Moding, entry: ModeEntry): Moding | undefined {
  const { step, modeEpoch, at } = entry
  const { epoch, sealed } = mode
  const current = sealed && epoch === modeEpoch && mode.mode !== entry.mode
  switch (step) {
    case 'seal':
      if (sealed || modeEpoch <= epoch || mode.mode === entry.mode) return undefined
      return { mode: { mode: mode.mode, epoch: modeEpoch, sealed: true }, carriedAt: undefined }
    case 'unseal':
      if (modeEpoch <= epoch || carriedAt !== undefined || mode.mode !== entry.mode)
        return undefined
      return { mode: { mode: mode.mode, epoch: modeEpoch, sealed: false }, carriedAt: undefined }
    case 'carry':
      return current && carriedAt === undefined ? { mode, carriedAt: at } : undefined
    case 'switch':
      if (!current || carriedAt === undefined) return undefined
      return { mode: { mode: entry.mode, epoch, sealed: false }, carriedAt: undefined }
  }
}

/** How a region stands between two modes, as its leader knows. */
export interface ModeStanding {
  readonly mode: RegionMode
  readonly carrying: boolean
  /** Sealed, and what it waits for before its rows can be carried: stores by name, or what goes on in it. */
  readonly waits: readonly string[]
}
