/** The schedules of repeating timers. One is stored as its interval, or as its time zone and cron expression. */

import { Cron } from 'croner'
import { propertiesOf } from '../../../base/properties.ts'
import { MAX_REPEAT_BYTES, MAX_TIMER_DELAY_MS } from '../../../core/durable/limits.ts'
import type { PendingTimer } from '../../../core/durable/record.ts'
import type { Repeat } from '../handler.ts'

/** Croner would take text with a colon as a date. */
const CRON = /^[\w/+-]+ [\w*,/#?@+ -]+$/

/** Throws a `TypeError` unless it has one of the two forms. */
export function repeatText(repeat: Repeat): string {
  const { everyMs, cron, timeZone = 'UTC', ...others } = propertiesOf(repeat)
  const text = `${timeZone} ${cron}`
  if (Object.keys(others).length === 0) {
    const ms = Number(everyMs)
    if (cron === undefined && ms >= 1 && ms <= MAX_TIMER_DELAY_MS) return `${Math.ceil(ms)}`
    const isCron = typeof cron === 'string' && text.length <= MAX_REPEAT_BYTES && CRON.test(text)
    if (everyMs === undefined && isCron) return text
  }
  throw new TypeError(
    "a timer needs milliseconds, { everyMs: 1000 }, or { cron: '0 9 * * MON', timeZone: 'Europe/Paris' }",
  )
}

/** The first run after `nowMs`, or undefined if there is none. Throws if the expression or the zone is invalid. */
export function nextDueMs(
  { repeat, dueMs }: Pick<PendingTimer, 'repeat' | 'dueMs'>,
  nowMs: number,
): number | undefined {
  const space = repeat.indexOf(' ')
  if (space < 0) return nowMs + Number(repeat) - ((nowMs - dueMs) % Number(repeat))
  const cron = new Cron(repeat.slice(space + 1), { timezone: repeat.slice(0, space) })
  return cron.nextRun(new Date(nowMs))?.getTime()
}
