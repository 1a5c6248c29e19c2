/** Gets and scans of an eventual namespace, and the phase that repeats them on converged replicas. */

import type { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import { unpackRows } from '../../../src/core/flaredb/region/packed-rows.ts'
import type { ResultRow } from '../../../src/core/flaredb/region/types.ts'
import { bytesOf } from '../../chainfire/workload/requests.ts'
import { keyText } from '../../engine/checkers/timeline.ts'
import { Script, type ScriptStep } from '../../engine/script.ts'
import type { Phase } from '../../engine/suite.ts'
import type { RandomStream } from '../../engine/world/random.ts'
import type { World } from '../../engine/world/world.ts'
import { toObservedRow } from './client-context.ts'
import type { EventualCall, EventualQuery, EventualReadCall } from './history.ts'

/** The name is sent and stored, so changing it would change every run. */
export const EVENTUAL_NAMESPACE = 'loose'
export const EVENTUAL_KEYS = Array.from({ length: 60 }, (_, i) => `e${String(i).padStart(2, '0')}`)

const FINAL_SCANS = 30
const FINAL_TIMEOUT_US = 60_000_000

export function randomScan(random: RandomStream): EventualQuery {
  // A bound is open, a key, or between two keys. The range may be empty.
  const bound = (): string => `${random.pick(EVENTUAL_KEYS)}${random.pick(['', '', '+'])}`
  const [low, high] = [bound(), bound()].sort() as [string, string]
  return {
    from: random.pick(['', low, low]),
    to: random.pick(['', high, high, high, low]),
    limit: random.pick([1, 2, 7, 1000]),
    reverse: random.below(2) === 0,
    keysOnly: random.below(3) === 0,
  }
}

type ReadResult = Pick<EventualReadCall, 'rows' | 'next'>

/** The result has no rows if the read failed. */
export function sendRead(
  router: FlareRouter,
  query: EventualQuery,
  done: (result: ReadResult) => void,
): void {
  const rowsOf = (rows: readonly ResultRow[]) =>
    rows.map((row) => ({ ...toObservedRow(row), expiryMs: row.expiryMs }))
  if ('keys' in query) {
    router.rawGet(EVENTUAL_NAMESPACE, query.keys.map(bytesOf), (result) =>
      done({ rows: result.ok ? rowsOf(result.value) : undefined }),
    )
    return
  }
  const request = { ...query, from: bytesOf(query.from), to: bytesOf(query.to) }
  router.rawScan(EVENTUAL_NAMESPACE, request, (result) => {
    const page = result.ok ? result.value : undefined
    done({ rows: page && rowsOf(unpackRows(page.rows)), next: page?.next && keyText(page.next) })
  })
}

/** Start it when the replicas have converged. Appends its calls to `history`. */
export function readConverged(
  world: World,
  connect: () => FlareRouter | undefined,
  history: EventualCall[],
): Phase {
  const { scheduler } = world
  const sinceUs = scheduler.nowUs
  const random = world.randomness.stream('eventual', 'converged')
  const step =
    (query: EventualQuery): ScriptStep =>
    (done) => {
      const router = connect()
      if (router === undefined) return done(false)
      const [invokeUs, beforeMs] = [scheduler.nowUs, world.clusterTimesMs()]
      sendRead(router, query, (result) => {
        const converged = { sinceUs, clocksMs: [...beforeMs, ...world.clusterTimesMs()] }
        const times = { invokeUs, returnUs: scheduler.nowUs }
        history.push({ type: 'read', client: 'e0', query, converged, ...times, ...result })
        done(result.rows !== undefined)
      })
    }
  const scans = Array.from({ length: FINAL_SCANS }, () => randomScan(random))
  const script = new Script(world, [{ keys: EVENTUAL_KEYS }, ...scans].map(step))
  script.start()
  const message = 'the eventual namespace could not be read after faults were healed'
  return {
    deadlineUs: sinceUs + FINAL_TIMEOUT_US,
    get done() {
      return script.finished
    },
    violations: () =>
      script.finished ? [] : [{ invariant: 'liveness', message, atUs: scheduler.nowUs }],
  }
}
