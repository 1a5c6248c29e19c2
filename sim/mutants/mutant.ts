/**
 * A mutant is a deliberate bug: a set of source edits that breaks one invariant. Each `find` must
 * occur exactly once in its file, so that a mutant cannot silently stop applying.
 */

import type { Suite } from '../suites.ts'

export interface Edit {
  readonly file: string
  readonly find: string
  readonly put: string
}

export interface Mutant {
  readonly name: string
  /** The invariant that the mutant breaks. */
  readonly breaks: string
  readonly edits: readonly Edit[]
  /** The suite that detects it. Defaults to `chainfire`. Unused if it has a file in `schedules`. */
  readonly suite?: Suite
  /** The path of a schedule to run instead, which other mutants or tests use too. */
  readonly schedule?: string
}

export const edit = (file: string, find: string, put: string): Edit => ({
  file: `src/${file}`,
  find,
  put,
})
