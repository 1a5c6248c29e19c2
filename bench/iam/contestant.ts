/**
 * Child process that measures one engine on one policy. A separate process isolates its memory and
 * can be killed. Decisions are verified during the throughput measurement.
 */

import { ENGINES, type Engine, type EngineName } from './engines.ts'
import { policyOf, type Question, questionsOf, type Size } from './tenants.ts'

export interface Contest extends Size {
  readonly engine: EngineName
}

export interface Contested {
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

const QUESTIONS = 20_000
const WARM_MS = 1_000
const ROUND_MS = 1_000
const SINGLE = 50_000

async function perform({ engine, ...size }: Contest): Promise<Contested> {
  const questions = questionsOf(size, QUESTIONS)
  const before = memoryBytes()
  const began = performance.now()
  const answer = await ENGINES[engine](
    policyOf(size),
    questions.map(({ asked }) => asked),
  )
  let decisions = 1
  let wrong = Number(answer(0) !== questions[0]?.allowed)
  const startMs = performance.now() - began
  const run = (forMs: number): number => {
    const round = ask(answer, questions, forMs)
    decisions += round.asked
    wrong += round.wrong
    return round.perSecond
  }
  run(WARM_MS)
  const bytes = memoryBytes() - before
  const perSecond = run(ROUND_MS)
  const took = timeEach(answer, perSecond)
  return { perSecond, ...took, startMs, bytes, decisions, wrong }
}

function ask(answer: Engine, questions: readonly Question[], forMs: number) {
  const began = threadMs()
  let asked = 0
  let wrong = 0
  let tookMs = 0
  while (tookMs < forMs) {
    // Reading the clock for each decision would distort the result.
    const until = asked + Math.max(1, Math.min(SINGLE, Math.floor(asked / 10)))
    for (; asked < until; asked++) {
      const i = asked % QUESTIONS
      if (answer(i) !== (questions[i] as Question).allowed) wrong++
    }
    tookMs = threadMs() - began
  }
  return { asked, wrong, perSecond: (asked / tookMs) * 1000 }
}

/** Uses CPU time, because wall time on a shared machine includes other processes. */
function threadMs(): number {
  const { user, system } = process.threadCpuUsage()
  return (user + system) / 1000
}

function timeEach(answer: Engine, perSecond: number): Pick<Contested, 'p50Us' | 'p99Us'> {
  const count = Math.max(1, Math.min(SINGLE, Math.ceil(perSecond)))
  const took = new Float64Array(count)
  for (let i = 0; i < count; i++) {
    const began = performance.now()
    answer(i % QUESTIONS)
    took[i] = performance.now() - began
  }
  took.sort()
  const at = (share: number): number => (took[Math.floor(share * (count - 1))] as number) * 1000
  return { p50Us: at(0.5), p99Us: at(0.99) }
}

function memoryBytes(): number {
  globalThis.gc?.()
  const { heapUsed, external } = process.memoryUsage()
  return heapUsed + external
}

process.once('message', (contest: Contest) => {
  perform(contest).then((result) => {
    process.send?.(result)
    process.disconnect()
  })
})
