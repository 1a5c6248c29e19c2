/** What the runtime's own changes of an actor's rows need of their host. They run no code of the actor. */

import type { Mark } from '../../base/marks.ts'
import type { DurableLimits } from './limits.ts'
import type { WaitChange } from './outcomes.ts'
import type { RowCache } from './row-cache.ts'
import type { TaskRows } from './tasks.ts'
import type { CallAnswer } from './types.ts'

export interface RowEnvironment {
  /** Cluster time in Unix milliseconds. */
  readonly nowMs: number
  /** Messages are numbered as if it were at least this late. See `floors.ts`. */
  readonly promiseMs: number
  readonly limits: DurableLimits
  /** The actor's rows. `settle` or `keepRows` must follow their changes. */
  readonly rows: TaskRows & Pick<RowCache, 'scan' | 'hasMissed' | 'takeMisses' | 'forceMiss'>
  hasClusterVersion(version: number): boolean
  /** Like `settle`, for rows that were changed without a handler. */
  keepRows(): void
  onWaits(changes: readonly WaitChange[]): void
  /** Charges an end user for storing a result for this long, or returns false. */
  mayStore(user: string | undefined, result: CallAnswer, ttlMs: number): boolean
  mark(name: Mark): void
}
