/** The connections, watches and streams of one actor of the model. Its only router is never lost, so it needs no lease. */

import { Audiences, type AudiencesOptions } from '../../../src/actors/durable/audience/audiences.ts'
import { Budget } from '../../../src/actors/durable/audience/member.ts'
import { Outlet } from '../../../src/actors/durable/audience/outlet.ts'
import type { Attachment, OnPush } from '../../../src/api/durable/attachments.ts'
import type { AttachmentChange, AttachmentRequest } from '../../../src/core/durable/attachments.ts'
import type { Timer } from '../../../src/runtime/index.ts'

const ROUTER = 1n

export class ModelAttachments {
  readonly audiences: Audiences
  readonly #outlet: Outlet
  readonly #flush: Timer
  readonly #receivers = new Map<number, OnPush>()

  constructor(options: Omit<AudiencesOptions, 'memberBudget' | 'pushBudget'>) {
    const { attachmentBytes } = options.environment.limits
    const [memberBudget, pushBudget] = [new Budget(attachmentBytes), new Budget(attachmentBytes)]
    this.audiences = new Audiences({ ...options, memberBudget, pushBudget })
    this.#flush = options.context.createTimer(() => this.#deliver())
    this.#outlet = new Outlet(1, pushBudget, () => this.#flush.pending || this.#flush.start(0))
  }

  /** `id` is unique in the model. */
  open(id: number, request: AttachmentRequest, onPush: OnPush): Attachment {
    this.#receivers.set(id, onPush)
    this.#change({ change: 'attach', id, request })
    return {
      broadcast: (name, data) => this.#change({ change: 'broadcast', id, name, data }),
      // No token expires.
      renew() {},
      close: () => {
        this.#receivers.delete(id)
        this.#change({ change: 'detach', id })
      },
    }
  }

  /** As a router does when new code has replaced the host. */
  declareAgain(): void {
    for (const { number: id, request } of this.#outlet.members)
      this.#change({ change: 'attach', id, request })
  }

  #change(change: AttachmentChange): void {
    this.audiences.change(ROUTER, this.#outlet, change)
  }

  #deliver(): void {
    while (!this.#outlet.isEmpty) {
      for (const push of this.#outlet.take())
        for (const id of push.to) this.#receivers.get(id)?.(push)
    }
  }
}
