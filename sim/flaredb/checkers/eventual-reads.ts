/**
 * Checks gets and scans of an eventual namespace. Any replica may answer, so a result is only known to
 * be well formed and durable. Once the replicas have converged, it must be exactly the live rows.
 */

import type { EventualObserver } from '../../engine/checkers/regions/eventual-observer.ts'
import { shownBy, type Violation } from '../../engine/report.ts'
import type { EventualReadCall, EventualResultRow } from '../workload/history.ts'

/** A row may be live or not within this time of its expiry, because the clocks of shards differ. */
const SLACK_MS = 2000

export function checkEventualRead(call: EventualReadCall, observer: EventualObserver): Violation[] {
  const { client, rows } = call
  if (rows === undefined) return []
  const problems = [
    ...checkShape(call, rows),
    ...checkDurable(call, rows, observer),
    ...checkCurrent(call, rows, observer),
  ]
  return problems.map(([key, problem]) => ({
    invariant: 'eventual.read',
    message: `${client} ${problem}`,
    keys: [key],
    ...shownBy(call),
  }))
}

type Rows = readonly EventualResultRow[]
type Problems = Generator<readonly [key: string, problem: string]>

/** Whether the result speaks for the key. A page does so up to the start of the next one. */
function covers({ query, next }: EventualReadCall, key: string): boolean {
  if ('keys' in query) return query.keys.includes(key)
  if (key < query.from || (query.to !== '' && key >= query.to)) return false
  return next === undefined || (query.reverse ? key >= next : key < next)
}

function* checkShape(call: EventualReadCall, rows: Rows): Problems {
  const { query, next } = call
  for (const { key } of rows) {
    if (!covers(call, key)) yield [key, `got ${key}, which is outside its request or page`]
  }
  if ('keys' in query) return
  const { from, to, limit, reverse } = query
  const keys = rows.map(({ key }) => key)
  const sorted = [...new Set(keys)].sort()
  if (keys.join() !== (reverse ? sorted.reverse() : sorted).join())
    yield [from, `scanned keys out of order: ${keys.join(' ')}`]
  if (keys.length > limit) yield [from, `scanned ${keys.length} rows with a limit of ${limit}`]
  if (next !== undefined && (reverse ? to !== '' && next >= to : next <= from))
    yield [from, `made no progress in a scan that continues at ${next}`]
}

function* checkDurable(call: EventualReadCall, rows: Rows, observer: EventualObserver): Problems {
  const { query, returnUs = 0 } = call
  const keysOnly = 'keysOnly' in query && query.keysOnly
  for (const { key, value, version, expiryMs } of rows) {
    const isDurable = observer
      .rowsOf(key)
      .filter((row) => row.version === version && row.value !== undefined && row.atUs <= returnUs)
      .some((row) => row.expiryMs === expiryMs && value === (keysOnly ? '' : row.value))
    if (!isDurable)
      yield [
        key,
        `read ${key} = ${value} at ${version} with expiry ${expiryMs}, which was not durable`,
      ]
  }
}

function* checkCurrent(call: EventualReadCall, rows: Rows, observer: EventualObserver): Problems {
  if (call.converged === undefined) return
  const { sinceUs, clocksMs } = call.converged
  const isLive = (expiryMs: number) => expiryMs === 0 || expiryMs > Math.max(...clocksMs) + SLACK_MS
  for (const { key, expiryMs } of rows) {
    if (expiryMs > 0 && expiryMs < Math.min(...clocksMs) - SLACK_MS)
      yield [key, `read ${key}, which expired at ${expiryMs}`]
  }
  for (const key of observer.keys().filter((each) => covers(call, each))) {
    const latest = observer.latest(key)
    // A write that its client gave up on can still arrive.
    if (latest === undefined || latest.atUs >= sinceUs) continue
    const expected = latest.value !== undefined && isLive(latest.expiryMs) ? latest : undefined
    const found = rows.find((row) => row.key === key && isLive(row.expiryMs))
    if (found?.version !== expected?.version)
      yield [
        key,
        `read ${key} at ${found?.version ?? 'no version'} from converged replicas, expected ${expected?.version ?? 'none'}`,
      ]
  }
}
