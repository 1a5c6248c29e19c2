/** What clients of an eventual namespace did and saw. */

import type { Seen } from './history.ts'

interface Called {
  readonly client: string
  readonly invokeUs: number
  /** Undefined while, or because, no answer came. */
  returnUs: number | undefined
}

export interface EventualWriteCall extends Called {
  readonly type: 'write'
  /** Undefined: a delete. */
  readonly ops: readonly { readonly key: string; readonly value: string | undefined }[]
  /** The version that was read before. */
  readonly after: bigint | undefined
  /** What was acknowledged: positions in `ops`, and under which version. */
  readonly parts: { readonly ops: readonly number[]; readonly version: bigint }[]
}

export interface EventualReadCall extends Called {
  readonly type: 'read'
  rows: readonly Seen[] | undefined
}

export type EventualCall = EventualWriteCall | EventualReadCall
