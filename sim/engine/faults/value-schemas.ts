import { type Codec, convert, DURATION, PERCENTAGE, PPM, text } from './fields.ts'

export const SECOND = 1_000_000
export const HOUR = 3600 * SECOND
export const YEAR_MS = 365 * 24 * 3_600_000

export const time = DURATION.between(0, HOUR)
/** Shorter periods would flood the event queue. */
export const period = DURATION.between(1000, HOUR)
export const times = DURATION.range(0, HOUR)
export const share = PERCENTAGE.between(0, 1_000_000)
export const drift = PPM.between(-900_000, 900_000)
export const name = text(100)

export const milliseconds = (minMs: number, maxMs: number): Codec<number> =>
  convert(
    DURATION.between(minMs * 1000, maxMs * 1000, 1000),
    (us) => us / 1000,
    (ms) => ms * 1000,
  )
export const clockOffset = milliseconds(-10 * YEAR_MS, 10 * YEAR_MS)
