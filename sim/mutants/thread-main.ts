/** The entry point of a `SimulatorThread`. It loads the simulator, and then runs one case per message. */

import { readFileSync } from 'node:fs'
import { Session } from 'node:inspector/promises'
import { enableCompileCache, flushCompileCache, registerHooks } from 'node:module'
import { parentPort, workerData } from 'node:worker_threads'
import type { Suite } from '../suites.ts'
import type { Block, Case, CaseResult, ThreadOptions } from './thread.ts'

const ROOT = new URL('../../', import.meta.url)
const { sources = {}, coverage = [] } = workerData as ThreadOptions
const pathOf = (url: string): string => url.slice(ROOT.href.length)

registerHooks({
  load(url, context, next) {
    const loaded = next(url, context)
    const source = sources[pathOf(url)]
    return source === undefined ? loaded : { ...loaded, source }
  },
})

const session = new Session()
if (coverage.length > 0) {
  session.connect()
  await session.post('Profiler.enable')
  await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true })
} else {
  // V8 does not count the blocks of code that comes from the cache.
  enableCompileCache()
}

const { parseSchedule } = await import('../engine/faults/parse.ts')
const { runSchedule, scheduleForSeed } = await import('../suites.ts')
flushCompileCache()

/** Returns the counts since the last call. */
async function takeBlocks(): Promise<Record<string, Block[]>> {
  if (coverage.length === 0) return {}
  const { result } = await session.post('Profiler.takePreciseCoverage')
  return Object.fromEntries(
    result
      .filter(({ url }) => coverage.some((folder) => url.startsWith(`${ROOT.href}${folder}/`)))
      .map(({ url, functions }) => [
        pathOf(url),
        functions.flatMap(({ ranges }) =>
          ranges.map((range): Block => [range.startOffset, range.endOffset, range.count]),
        ),
      ]),
  )
}

function scheduleOf({ source, seed }: Case) {
  if (!source.endsWith('.yaml')) return scheduleForSeed(source as Suite, seed ?? 1)
  const schedule = parseSchedule(source, readFileSync(new URL(source, ROOT), 'utf8'))
  return { ...schedule, seed: seed ?? schedule.seed }
}

await takeBlocks()
parentPort?.on('message', async (each: Case) => {
  const { verdict, violations, hash, counts } = await runSchedule(scheduleOf(each))
  const failures = violations.filter(({ invariant }) => !invariant.startsWith('expect.'))
  const effect = failures.find(({ invariant }) => invariant !== 'exception')
  const { invariant = '', message = '' } = effect ?? failures[0] ?? violations[0] ?? {}
  const result: CaseResult = {
    verdict,
    invariant,
    message: message.split('\n')[0] ?? '',
    hash,
    events: counts.events,
    blocks: await takeBlocks(),
  }
  parentPort?.postMessage(result)
})
