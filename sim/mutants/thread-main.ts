/** The entry point of a `SimulatorThread`. It loads the simulator, and then runs one schedule per message. */

import { Session } from 'node:inspector/promises'
import { enableCompileCache, flushCompileCache, registerHooks } from 'node:module'
import { parentPort, workerData } from 'node:worker_threads'
import type { Schedule } from '../engine/faults/schedule.ts'
import type { Block, ThreadOptions, ThreadResult } from './thread.ts'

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

const { runSchedule } = await import('../suites.ts')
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

await takeBlocks()
parentPort?.on('message', async (schedule: Schedule) => {
  const result: ThreadResult = { report: await runSchedule(schedule), blocks: await takeBlocks() }
  parentPort?.postMessage(result)
})
