/** What one replica of an eventual region knows of its rows, across its lives. */

import type { Size } from '../region/entry.ts'

export interface EventualState {
  /** All stamps here lie below. */
  readonly boundMs: number
  /** It has all that one synced replica had at some time: it serves. */
  readonly synced: boolean
  /** About when the last whole comparison with another replica began; when founded, at first. */
  readonly contactMs: number
  /** Nothing here is dead for longer; 0: nothing is. */
  readonly oldestDeadMs: number
  /** About. */
  readonly size: Size
}

/** Of a peer that was made empty beside others. */
export const GUEST: EventualState = {
  boundMs: 0,
  synced: false,
  contactMs: 0,
  oldestDeadMs: 0,
  size: { rows: 0, bytes: 0 },
}

/** Of one of a namespace's first replicas. */
export const founded = (nowMs: number): EventualState => ({
  ...GUEST,
  synced: true,
  contactMs: Math.floor(nowMs),
})
