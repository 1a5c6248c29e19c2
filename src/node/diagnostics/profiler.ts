/** Records a CPU profile of the calling thread, through V8's inspector. It opens no port. */

import { setTimeout as sleep } from 'node:timers/promises'
import { redactProfile } from '../../formats/bug-report.ts'

/** The shard request that returns a profile. Its data is the duration in milliseconds. */
export const PROFILE = 'profile'

/** A fifth of V8's usual rate, which keeps the profiles small and the threads fast. */
const SAMPLE_INTERVAL_US = 5000

/** Resolves with the contents of a `.cpuprofile` file, as JSON text. */
export async function recordProfile(durationMs: number): Promise<string> {
  const session = new (await import('node:inspector/promises')).Session()
  session.connect()
  try {
    await session.post('Profiler.enable')
    await session.post('Profiler.setSamplingInterval', { interval: SAMPLE_INTERVAL_US })
    await session.post('Profiler.start')
    await sleep(durationMs, undefined, { ref: false })
    return JSON.stringify(redactProfile((await session.post('Profiler.stop')).profile))
  } finally {
    session.disconnect()
  }
}
