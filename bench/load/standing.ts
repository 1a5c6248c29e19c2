/** Load generator process for streaming calls: watches and lease keep-alives. */

import { type KeepAliveJob, keepAlive } from './keep-alives.ts'
import { serve } from './serve.ts'
import type { StandingResult } from './standing-run.ts'
import { type WatchJob, watch } from './watchers.ts'

export type StandingJob = WatchJob | KeepAliveJob

serve(
  (job: StandingJob): Promise<StandingResult> =>
    job.kind === 'watch' ? watch(job) : keepAlive(job),
)
