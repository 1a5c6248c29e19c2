/** Keeps the replies to one request of calls within a frame. The errors of all its calls fit besides. */

import { RESPONSE_BYTES, utf8Length } from '../../../core/durable/limits.ts'

/** The replies that are not counted fit besides too. */
const SHORT_REPLY_LENGTH = 1024

export class ResponseSize {
  readonly #replies = new Map<object, number>()
  #bytes = 0

  /** A call runs again after a rejected commit, so its earlier reply no longer counts. */
  hasSpaceFor(call: object): boolean {
    this.#bytes -= this.#replies.get(call) ?? 0
    this.#replies.delete(call)
    return this.#bytes < RESPONSE_BYTES
  }

  add(call: object, reply: string): void {
    if (reply.length <= SHORT_REPLY_LENGTH) return
    const bytes = utf8Length(reply)
    this.#replies.set(call, bytes)
    this.#bytes += bytes
  }
}
