/** What a run knows of something that proves who shows it: whether it must be taken, and since when it must not. */

import { type Door, STALE_US } from './endpoints.ts'

export class Life {
  /** It ends with what it came of. */
  readonly from: Life | undefined
  #overUs: number | undefined
  /** The thread that ended it, and so knows at once. */
  #endedBy: Door | undefined
  #isDoubtful = false

  constructor(from?: Life) {
    this.from = from
  }

  /** Nobody ever asked for its end. */
  get isGood(): boolean {
    return this.#overUs === undefined && !this.#isDoubtful && (this.from?.isGood ?? true)
  }

  /** Since when it is over for certain. */
  get overUs(): number | undefined {
    return this.#overUs ?? this.from?.overUs
  }

  /** From here on it may be over, whatever is heard of it. */
  doubt(): void {
    this.#isDoubtful = true
  }

  /** Somebody was told that it is over. */
  end(nowUs: number, by?: Door): void {
    this.#overUs ??= nowUs
    this.#endedBy ??= by
  }

  /** Whether whoever asked there at this time must have been refused. */
  mustBeRefused(door: Door, askedUs: number): boolean {
    const knownUs = this.#endedBy === door ? 0 : STALE_US
    const isOver = this.#overUs !== undefined && askedUs > this.#overUs + knownUs
    return isOver || (this.from?.mustBeRefused(door, askedUs) ?? false)
  }
}
