/** Bounds what attachments keep in memory. */

/** The memory of one thread for one purpose. */
export class Budget {
  bytes = 0
  readonly #limit: number

  constructor(limit: number) {
    this.#limit = limit
  }

  /** Whether so many more bytes fit into this share of the limit. */
  fits(bytes: number, share = 1): boolean {
    return this.bytes + bytes <= share * this.#limit
  }
}

/** What may be lost takes only this share of the budget for pushes, so that it does not displace results. */
export const LOSSY_SHARE = 1 / 2
