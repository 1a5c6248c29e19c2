/** Callbacks that wait until writes are durable. Outgoing messages are buffered here. */

import { Fifo } from '../base/fifo.ts'
import type { DiskQueue } from './disk-queue.ts'

export class DurabilityQueue {
  readonly #disk: DiskQueue
  #currentTurn: (() => void)[] = []
  /** Earlier turns, each with the sequence number of the last synced write up to its end. */
  readonly #turns = new Fifo<{ readonly sequence: number; readonly callbacks: (() => void)[] }>()
  #writes: { readonly sequence: number; readonly callback: () => void }[] = []
  #size = 0

  constructor(disk: DiskQueue) {
    this.#disk = disk
  }

  /** The number of waiting `afterTurn` callbacks. */
  get size(): number {
    return this.#size
  }

  /** Waits for the synced writes of this turn and of all earlier ones. Callbacks run in order. */
  afterTurn(callback: () => void): void {
    this.#currentTurn.push(callback)
    this.#size++
  }

  /** Waits for every write up to `sequence`, and flushes the lazy ones. */
  afterWrite(sequence: number, callback: () => void): void {
    this.#disk.flush()
    this.#writes.push({ sequence, callback })
  }

  endTurn(): void {
    if (this.#currentTurn.length === 0) return
    this.#turns.push({ sequence: this.#disk.lastSynced, callbacks: this.#currentTurn })
    this.#currentTurn = []
  }

  /** Runs the callbacks whose writes are durable. */
  release(): void {
    for (let turn = this.#turns.peek(); turn; turn = this.#turns.peek()) {
      if (turn.sequence > this.#disk.durableSynced) break
      this.#turns.shift()
      this.#size -= turn.callbacks.length
      for (const callback of turn.callbacks) callback()
    }
    if (this.#writes.length === 0) return
    const writes = this.#writes
    this.#writes = []
    for (const write of writes) {
      if (this.#disk.isDurable(write.sequence)) write.callback()
      else this.#writes.push(write)
    }
  }
}
