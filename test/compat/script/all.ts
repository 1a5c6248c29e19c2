/** The sections of the script, which run in order on one store. */

import type { Step } from '../steps.ts'
import { compactionScript } from './compaction.ts'
import { ERRORS } from './errors.ts'
import { KV } from './kv.ts'
import { LEASE } from './lease.ts'
import { SURFACE } from './surface.ts'
import { TXN } from './txn.ts'
import { watchScript } from './watch.ts'

export interface Section {
  readonly name: string
  /** Builds the steps for a store at this revision. */
  steps(revision: number): readonly Step[]
}

export const SCRIPT: readonly Section[] = [
  { name: 'kv', steps: () => KV },
  { name: 'txn', steps: () => TXN },
  { name: 'watch', steps: watchScript },
  { name: 'lease', steps: () => LEASE },
  { name: 'errors', steps: () => ERRORS },
  { name: 'compaction', steps: compactionScript },
  { name: 'surface', steps: () => SURFACE },
]
