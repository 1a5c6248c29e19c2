/** Load generator process for streaming calls: watches and lease keep-alives. */

import { type KeepAliveJob, keepAlive } from './keep-alives.ts'
import { serve } from './serve.ts'
import type { StreamingResult } from './streaming-run.ts'
import { type WatchJob, watch } from './watchers.ts'

export type StreamingJob = WatchJob | KeepAliveJob

serve(
  (job: StreamingJob): Promise<StreamingResult> =>
    job.kind === 'watch' ? watch(job) : keepAlive(job),
)
