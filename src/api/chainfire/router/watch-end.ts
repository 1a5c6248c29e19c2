/** The client's end of one watch stream: what it asked for, how far it has heard, what it has consumed. */

import type { WatchCreate, WatchResponse } from '../../../core/watch/types.ts'
import type { WatchLineMessage, WatchOpenedStream } from '../../../wire/messages/watch.ts'
import { WatchResume } from './watch-resume.ts'

type Without<M> = M extends WatchLineMessage ? Omit<M, 'number'> : never
/** As it is said to the line, which numbers it. */
export type Unnumbered = Without<WatchLineMessage>

export class WatchEnd {
  readonly #stream: number
  readonly #window: number
  readonly #say: (message: Unnumbered) => void
  readonly #deliver: (response: WatchResponse) => void
  readonly #resume = new WatchResume()
  /** Delivered and not consumed; `#stale` of them before it was opened anew, which the door has forgotten. */
  #taken = 0
  #stale = 0
  /** Consumed, and the door not told. */
  #consumed = 0

  constructor(
    stream: number,
    window: number,
    say: (message: Unnumbered) => void,
    deliver: (response: WatchResponse) => void,
  ) {
    this.#stream = stream
    this.#window = window
    this.#say = say
    this.#deliver = deliver
  }

  create(request: WatchCreate): void {
    this.#resume.asked(request)
    this.#say({ kind: 'watch.create', stream: this.#stream, request })
  }

  cancel(watchId: number): void {
    this.#resume.cancelAsked(watchId)
    this.#say({ kind: 'watch.cancel', stream: this.#stream, watchId })
  }

  progress(): void {
    this.#say({ kind: 'watch.progress', stream: this.#stream })
  }

  consumed(responses: number): void {
    const stale = Math.min(responses, this.#stale)
    this.#stale -= stale
    this.#taken -= responses
    this.#makeRoom(responses - stale)
  }

  delivered(response: WatchResponse): void {
    if (!this.#resume.heard(response)) {
      this.#makeRoom(1)
      return
    }
    this.#taken++
    this.#deliver(response)
  }

  /** As a door has to know it that knows nothing. */
  opened(): WatchOpenedStream {
    this.#stale = this.#taken
    this.#consumed = 0
    const creates = this.#resume.again()
    const cancels = this.#resume.cancels()
    return { stream: this.#stream, window: this.#window, creates, cancels }
  }

  /** Told by the half window: word of each response would cost as much as the response. */
  #makeRoom(responses: number): void {
    this.#consumed += responses
    if (this.#consumed * 2 < this.#window) return
    this.#say({ kind: 'watch.consumed', stream: this.#stream, responses: this.#consumed })
    this.#consumed = 0
  }
}
