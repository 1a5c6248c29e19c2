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
  outlet: Outlet<Member>
  /** Undefined until its first check. It gets nothing before that. */
  grant: Grant | undefined
}
