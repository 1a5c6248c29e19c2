/** What clients of a namespace that changes its mode did and saw, each call of one key. */

import type { NamespaceMode } from '../../../src/core/flaredb/region/types.ts'
import type { Seen } from './history.ts'

interface Called {
  readonly client: string
  readonly key: string
  readonly mode: NamespaceMode
  readonly invokeUs: number
  /** Undefined while, or because, no answer came. */
  returnUs: number | undefined
}

export interface TurningWrite extends Called {
  readonly type: 'write'
  /** Nobody else writes it; undefined: a delete. */
  readonly value: string | undefined
  /** The version that was expected, of a strong write. */
  readonly expect: bigint | undefined
  /** `open`: it may have been done; `twice`: it was, perhaps under a later version too. */
  fate: 'open' | 'done' | 'twice' | 'not-done'
  version: bigint
}

export interface TurningRead extends Called {
  readonly type: 'read'
  /** Undefined: nothing was there. */
  row: Seen | undefined
}

export type TurningCall = TurningWrite | TurningRead
