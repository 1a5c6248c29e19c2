/** Bounds what attachments keep in memory. */

import { Holdings } from '../../../base/holdings.ts'
import type { VerifiedUser } from '../../../core/durable/types.ts'

/** Of the limit: for one end user, and for all of them. */
const USER_SHARE = 1 / 4
const USERS_SHARE = 7 / 8

/** The memory of one thread for one purpose. */
export class Budget {
  bytes = 0
  readonly #limit: number
  readonly #users: Holdings

  constructor(limit: number) {
    this.#limit = limit
    this.#users = new Holdings(USER_SHARE * limit, USERS_SHARE * limit)
  }

  /** Whether so many more bytes fit into this share of the limit. */
  fits(bytes: number, share = 1): boolean {
    return this.bytes + bytes <= share * this.#limit
  }

  /** Like `fits`, for a client. */
  fitsFor(user: VerifiedUser | undefined, bytes: number): boolean {
    return this.fits(bytes) && (user === undefined || this.#users.fits(user.id, bytes))
  }

  /** A negative number releases memory. */
  addFor(user: VerifiedUser | undefined, bytes: number): void {
    this.bytes += bytes
    if (user !== undefined) this.#users.add(user.id, bytes)
  }
}

/** What may be lost takes only this share of the budget for pushes, so that it does not displace results. */
export const LOSSY_SHARE = 1 / 2
