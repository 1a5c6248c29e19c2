/**
 * Models how LevelDB's compactions fall behind its writes, for the fault `slow-compaction`.
 *
 * Each `FILE_BYTES` of rows make a file of level 0. From four files on, a compaction takes all of
 * them, and removes them only when it ends. At twelve files, LevelDB's writes block. A disk without
 * the fault has no such files, because it compacts as fast as it is written.
 */

import type { Scheduler } from './scheduler.ts'

/** A real store has 16 MiB or more. A short run could not write several of those. */
export const FILE_BYTES = 128 * 1024
const COMPACT_FILES = 4
const STALL_FILES = 12

export class SimCompactor {
  readonly #scheduler: Scheduler
  readonly #node: string
  readonly #onCompacted: () => void
  /** Undefined without the fault. */
  #fault: { readonly bytesPerSecond: number; bytes: number; isCompacting: boolean } | undefined

  constructor(scheduler: Scheduler, node: string, onCompacted: () => void) {
    this.#scheduler = scheduler
    this.#node = node
    this.#onCompacted = onCompacted
  }

  get levelZeroFiles(): number {
    return Math.floor((this.#fault?.bytes ?? 0) / FILE_BYTES)
  }

  get blocksWrites(): boolean {
    return this.levelZeroFiles >= STALL_FILES
  }

  /** Starts the fault, and returns a function that ends it and removes the files at once. */
  slowDown(bytesPerSecond: number, backlogBytes = 0): () => void {
    this.#fault = { bytesPerSecond, bytes: backlogBytes, isCompacting: false }
    this.#compactIfDue()
    return () => {
      this.#fault = undefined
      this.#onCompacted()
    }
  }

  onWritten(bytes: number): void {
    if (this.#fault === undefined) return
    this.#fault.bytes += bytes
    this.#compactIfDue()
  }

  #compactIfDue(): void {
    const fault = this.#fault
    if (fault === undefined || fault.isCompacting || this.levelZeroFiles < COMPACT_FILES) return
    const bytes = this.levelZeroFiles * FILE_BYTES
    const durationUs = Math.ceil((1e6 * bytes) / fault.bytesPerSecond)
    fault.isCompacting = true
    this.#scheduler.after(durationUs, { node: this.#node, kind: 'disk.compacted' }, () => {
      fault.bytes -= bytes
      fault.isCompacting = false
      this.#compactIfDue()
      this.#onCompacted()
    })
  }
}
