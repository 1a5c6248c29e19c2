/** The part of a context that handlers and effects need. The simulator's model has no other. */

import type { Context } from '../../../runtime/index.ts'

export type HostContext = Pick<
  Context,
  'self' | 'nowMs' | 'wallMs' | 'stopwatchUs' | 'random' | 'createTimer' | 'mark' | 'log' | 'meter'
>
