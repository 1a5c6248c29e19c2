/**
 * Linearizable reads by ReadIndex (Ongaro's thesis, section 6.4). All reads that arrive between two
 * flushes share one round of heartbeats, and then wait until its index is applied.
 */

import { ChurnMap } from '../../base/churn-map.ts'

export interface PendingRead {
  /** Monotonic time at which the read fails with `timeout`. */
  readonly deadlineMs: number
  /** The read is ready once the leader is confirmed, even if the read index is not applied. */
  readonly skipsApply?: boolean
  /** Called if Raft could not confirm the leader. Returning false fails the read with `aborted`. */
  canRetry(): boolean
  /** Called once the read index is applied and no snapshot is being installed. */
  onReady(): void
  onFailure(cause: 'timeout' | 'aborted'): void
}

interface Batch {
  readonly index: number
  readonly reads: readonly PendingRead[]
}

/** A read that nobody waits for. */
const NO_READ: PendingRead = {
  deadlineMs: Number.POSITIVE_INFINITY,
  canRetry: () => false,
  onReady: () => {},
  onFailure: () => {},
}

const skipsApply = (read: PendingRead): boolean => read.skipsApply === true

export class ReadIndexQueue {
  #unsent: PendingRead[] = []
  readonly #unconfirmed = new ChurnMap<number, readonly PendingRead[]>()
  #unapplied: Batch[] = []
  #lastToken = 0
  #size = 0

  get size(): number {
    return this.#size
  }

  add(read: PendingRead): void {
    this.#size += 1
    this.#unsent.push(read)
  }

  /** Makes sure that there is a next batch. */
  requestRound(): void {
    if (this.#unsent.length === 0) this.add(NO_READ)
  }

  /** Waits for an index that is already known. */
  addAt(index: number, read: PendingRead): void {
    this.#size += 1
    this.#unapplied.push({ index, reads: [read] })
  }

  /** Makes one batch of the unsent reads and returns its token, if there are any. */
  startBatch(): number | undefined {
    if (this.#unsent.length === 0) return undefined
    this.#unconfirmed.set(++this.#lastToken, this.#unsent)
    this.#unsent = []
    return this.#lastToken
  }

  onConfirmed(token: number, index: number): void {
    let reads = this.#takeBatch(token)
    if (reads.some(skipsApply)) {
      this.#unapplied.push({ index: 0, reads: reads.filter(skipsApply) })
      reads = reads.filter((read) => !skipsApply(read))
    }
    if (reads.length > 0) this.#unapplied.push({ index, reads })
  }

  onRefused(token: number): void {
    for (const read of this.#takeBatch(token)) {
      if (read.canRetry()) this.#unsent.push(read)
      else this.#fail(read, 'aborted')
    }
  }

  /**
   * Begins up to `maxReads` of the reads that are ready, and returns whether more are. Thousands
   * can have queued up behind a slow disk, and answering them all at once would block the thread.
   */
  onApplied(applied: number, maxReads: number): boolean {
    if (!this.#unapplied.some(({ index }) => index <= applied)) return false
    const ready = this.#unapplied.flatMap(({ index, reads }) => (index <= applied ? reads : []))
    const later = ready.splice(maxReads)
    this.#unapplied = this.#unapplied.filter(({ index }) => index > applied)
    if (later.length > 0) this.#unapplied.unshift({ index: applied, reads: later })
    this.#size -= ready.length
    for (const read of ready) read.onReady()
    return later.length > 0
  }

  expire(nowMs: number): void {
    this.#failWhere(({ deadlineMs }) => deadlineMs <= nowMs, 'timeout')
  }

  abortAll(): void {
    this.#failWhere(() => true, 'aborted')
  }

  #takeBatch(token: number): readonly PendingRead[] {
    const reads = this.#unconfirmed.get(token) ?? []
    this.#unconfirmed.delete(token)
    return reads
  }

  #failWhere(matches: (read: PendingRead) => boolean, cause: 'timeout' | 'aborted'): void {
    if (this.#size === 0) return
    const failed: PendingRead[] = []
    const keep = (read: PendingRead): boolean => {
      if (!matches(read)) return true
      failed.push(read)
      return false
    }
    this.#unsent = this.#unsent.filter(keep)
    for (const [token, reads] of this.#unconfirmed) {
      const kept = reads.filter(keep)
      if (kept.length > 0) this.#unconfirmed.set(token, kept)
      else this.#unconfirmed.delete(token)
    }
    this.#unapplied = this.#unapplied
      .map(({ index, reads }) => ({ index, reads: reads.filter(keep) }))
      .filter(({ reads }) => reads.length > 0)
    for (const read of failed) this.#fail(read, cause)
  }

  #fail(read: PendingRead, cause: 'timeout' | 'aborted'): void {
    this.#size -= 1
    read.onFailure(cause)
  }
}
