import type { VersionRow, VersionSpan } from '../rows.ts'
import type { QueryResult } from '../types.ts'

export interface PageRequest {
  readonly readId: number
  readonly span: VersionSpan
}

/**
 * A state machine that requests pages of versions until it has a result. The caller performs the
 * reads and checks the region's epoch between them.
 */
export interface PageReader {
  /** Returns the reads to start. Call initially and after each `onRead`. */
  nextReads(): readonly PageRequest[]
  /** Delivers a page in the span's order. `more`: the span continues after the last row. */
  onRead(readId: number, rows: readonly VersionRow[], more: boolean): void
  readonly done: boolean
  /** Valid once `done` is true. */
  result(): QueryResult
}
