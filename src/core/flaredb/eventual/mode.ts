/** Modes of regions: what a region begins in. */

import type { Namespace } from '../region/types.ts'
import type { RegionMode } from './types.ts'

/** Until it is told otherwise. */
export const STRONG: RegionMode = { mode: 'strong', epoch: 1, sealed: false }

/** Of a new region of this namespace. */
export const modeOf = ({ mode, modeEpoch }: Namespace): RegionMode => ({
  mode,
  epoch: modeEpoch,
  sealed: false,
})
