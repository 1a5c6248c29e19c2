import { assert } from '../../base/assert.ts'
import type { PeerId } from '../../base/ids.ts'
import type { RaftLog } from './log.ts'
import type { HardState, RaftEffect } from './types.ts'

type Persist = Extract<RaftEffect, { type: 'persist' }>

interface InflightBatch {
  readonly batch: number
  lastIndex: number
  readonly term: number
  readonly vote: PeerId | undefined
}

/**
 * Tracks how much of the log and hard state has been submitted to the disk and how much is durable,
 * like etcd/raft's `unstable`. Batches complete in order. A truncation lowers the last index of the
 * batches in flight, so the write of an overwritten entry cannot mark its replacement as persisted.
 */
export class Unstable {
  /** The highest durable index. */
  persisted: number
  /** The highest index passed to a `persist` effect. */
  submitted: number
  /** The durable term and vote. */
  term: number
  vote: PeerId | undefined
  #submittedState: HardState
  #truncate: number | undefined
  #inflight: InflightBatch[] = []
  #lastBatch = 0

  constructor(lastIndex: number, hardState: HardState) {
    this.persisted = lastIndex
    this.submitted = lastIndex
    this.term = hardState.term
    this.vote = hardState.vote
    this.#submittedState = hardState
  }

  /** Whether the term or vote changed since the last `persist` effect. */
  isStale(term: number, vote: PeerId | undefined): boolean {
    return term !== this.#submittedState.term || vote !== this.#submittedState.vote
  }

  /** Called when the entries at and after `index` were removed. */
  truncatedFrom(index: number): void {
    if (index <= this.submitted) {
      this.#truncate = index
      this.submitted = index - 1
    }
    this.persisted = Math.min(this.persisted, index - 1)
    for (const batch of this.#inflight) batch.lastIndex = Math.min(batch.lastIndex, index - 1)
  }

  /** Called when a durable snapshot at `index` has replaced the log. */
  reset(index: number): void {
    this.persisted = index
    this.submitted = index
    this.#truncate = undefined
    for (const batch of this.#inflight) batch.lastIndex = index
  }

  /** Returns the next `persist` effect, if any. A new commit index alone does not cause a write. */
  nextPersist(log: RaftLog, state: HardState): Persist | undefined {
    const hasEntries = this.submitted < log.lastIndex
    if (!hasEntries && !this.#truncate && !this.isStale(state.term, state.vote)) return undefined

    const entries = hasEntries
      ? log.slice(
          this.submitted + 1,
          log.lastIndex,
          Number.POSITIVE_INFINITY,
          Number.POSITIVE_INFINITY,
        )
      : []
    assert(entries !== undefined, 'unstable entries are in memory')
    const { term, vote } = state
    const batch = ++this.#lastBatch
    this.#inflight.push({ batch, lastIndex: log.lastIndex, term, vote })
    const truncate = this.#truncate
    const hardState = sameState(state, this.#submittedState) ? undefined : state
    this.submitted = log.lastIndex
    this.#submittedState = state
    this.#truncate = undefined
    return { type: 'persist', batch, hardState, truncate, entries }
  }

  onPersisted(batch: number): void {
    const first = this.#inflight.shift()
    assert(first?.batch === batch, `batch ${batch} became durable out of order`)
    this.persisted = Math.max(this.persisted, first.lastIndex)
    this.term = first.term
    this.vote = first.vote
  }
}

const sameState = (a: HardState, b: HardState): boolean =>
  a.term === b.term && a.vote === b.vote && a.commit === b.commit
