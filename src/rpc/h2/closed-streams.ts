/**
 * The streams of a connection that ended last, and by whom: frames may still be under way for those that this
 * end has reset; for others they are an offence (RFC 9113, section 5.1). Older ones are forgotten.
 */

const REMEMBERED = 128

export class ClosedStreams {
  /** Numbers of streams; below zero: reset by this end. */
  readonly #ring = new Int32Array(REMEMBERED)
  #next = 0

  add(id: number, resetHere: boolean): void {
    this.#ring[this.#next] = resetHere ? -id : id
    this.#next = (this.#next + 1) % REMEMBERED
  }

  resetHere(id: number): boolean {
    return this.#ring.includes(-id)
  }

  has(id: number): boolean {
    return this.#ring.includes(id)
  }
}
