/** An attachment, as its host keeps it. */

import type { AttachmentRequest } from '../../../core/durable/attachments.ts'
import type { Dependencies } from '../../../core/durable/end-users.ts'
import type { Outlet } from './outlet.ts'

/** What a member may do, until something that `authorize` has read changes. */
export interface Grant extends Dependencies {
  /** The broadcasts that a connection may send. */
  readonly broadcasts: readonly string[]
  /** The last ID that a task of the actor's former life can have. */
  readonly formerTask: number
}

export interface Member {
  /** The result of `attachmentId`. */
  readonly id: string
  /** Its ID at its router. */
  readonly number: number
  /** Both change when its router declares it again. */
  request: AttachmentRequest
  outlet: Outlet
  /** Undefined until its first check. It gets nothing before that. */
  grant: Grant | undefined
}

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
