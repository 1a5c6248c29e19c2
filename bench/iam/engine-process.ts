/**
 * Child process that measures one engine on one policy. A separate process isolates its memory and
 * can be killed. Decisions are verified during the throughput measurement.
 */

import { ENGINES, type Engine, type EngineName } from './engines.ts'
import { generateRequests, policyOf, type Sample, type Size } from './tenants.ts'

export interface EngineJob extends Size {
  readonly engine: EngineName
}

export interface EngineResult {
  /** Decisions per second of thread CPU time. */
  readonly perSecond: number
  readonly p50Us: number
  readonly p99Us: number
  /** Time from loading the policy to the first decision. */
  readonly startMs: number
  /** Memory used by the policy and its compiled form. */
  readonly bytes: number
  /** Number of decisions verified. */
  readonly decisions: number
  readonly wrong: number
}

const REQUESTS = 20_000
const WARM_MS = 1_000
const ROUND_MS = 1_000
const MAX_SAMPLES = 50_000

async function perform({ engine, ...size }: EngineJob): Promise<EngineResult> {
  const requests = generateRequests(size, REQUESTS)
  const before = memoryBytes()
  const start = performance.now()
  const decide = await ENGINES[engine](
    policyOf(size),
    requests.map(({ request }) => request),
  )
  let decisions = 1
  let wrong = Number(decide(0) !== requests[0]?.allowed)
  const startMs = performance.now() - start
  const run = (forMs: number): number => {
    const round = runFor(decide, requests, forMs)
    decisions += round.count
    wrong += round.wrong
    return round.perSecond
  }
  run(WARM_MS)
  const bytes = memoryBytes() - before
  const perSecond = run(ROUND_MS)
  const latencies = timeEach(decide, perSecond)
  return { perSecond, ...latencies, startMs, bytes, decisions, wrong }
}

function runFor(decide: Engine, requests: readonly Sample[], forMs: number) {
  const start = threadMs()
  let count = 0
  let wrong = 0
  let tookMs = 0
  while (tookMs < forMs) {
    // Reading the clock for each decision would distort the result.
    const until = count + Math.max(1, Math.min(MAX_SAMPLES, Math.floor(count / 10)))
    for (; count < until; count++) {
      const i = count % REQUESTS
      if (decide(i) !== (requests[i] as Sample).allowed) wrong++
    }
    tookMs = threadMs() - start
  }
  return { count, wrong, perSecond: (count / tookMs) * 1000 }
}

/** Uses CPU time, because wall time on a shared machine includes other processes. */
function threadMs(): number {
  const { user, system } = process.threadCpuUsage()
  return (user + system) / 1000
}

function timeEach(decide: Engine, perSecond: number): Pick<EngineResult, 'p50Us' | 'p99Us'> {
  const count = Math.max(1, Math.min(MAX_SAMPLES, Math.ceil(perSecond)))
  const latencies = new Float64Array(count)
  for (let i = 0; i < count; i++) {
    const start = performance.now()
    decide(i % REQUESTS)
    latencies[i] = performance.now() - start
  }
  latencies.sort()
  const at = (share: number): number =>
    (latencies[Math.floor(share * (count - 1))] as number) * 1000
  return { p50Us: at(0.5), p99Us: at(0.99) }
}

function memoryBytes(): number {
  globalThis.gc?.()
  const { heapUsed, external } = process.memoryUsage()
  return heapUsed + external
}

process.once('message', (job: EngineJob) => {
  perform(job).then((result) => {
    process.send?.(result)
    process.disconnect()
  })
})
