/**
 * The line of one face to the watch door of its thread: all its streams share it. What they say is numbered, so that the
 * door hears all of it or knows that it did not; then it says so, and everything is opened anew from where it was. What
 * an earlier opening still delivers is passed over.
 */

import type { GroupId } from '../../../base/ids.ts'
import type { WatchResponse } from '../../../core/watch/types.ts'
import type { Address } from '../../../runtime/address.ts'
import type { Message } from '../../../runtime/message.ts'
import type { Outside, OutsidePort } from '../../../runtime/outside.ts'
import type {
  WatchDeliver,
  WatchLineMessage,
  WatchOpenedStream,
} from '../../../wire/messages/watch.ts'
import type { WatchStream } from './chainfire.ts'
import { type Unnumbered, WatchEnd } from './watch-end.ts'

/** So many in one message when all are opened anew. */
const STREAMS_AT_ONCE = 500

export class WatchLine {
  readonly #outside: Outside
  readonly #door: Address
  readonly #group: GroupId
  readonly #streams = new Map<number, WatchEnd>()
  /** Open while there are streams. */
  #port: OutsidePort | undefined
  #lastStream = 0
  #said = 0
  /** The number of what opened this line, or opened it anew. */
  #opening = 0

  constructor(outside: Outside, door: Address, group: GroupId) {
    this.#outside = outside
    this.#door = door
    this.#group = group
  }

  open(window: number, deliver: (response: WatchResponse) => void): WatchStream {
    const number = ++this.#lastStream
    const end = new WatchEnd(number, window, (message) => this.#say(message), deliver)
    this.#streams.set(number, end)
    const anew = this.#port === undefined
    this.#port ??= this.#outside.open((message) => this.#told(message))
    this.#open([end.opened()], anew)
    return {
      create: (request) => end.create(request),
      cancel: (watchId) => end.cancel(watchId),
      progress: () => end.progress(),
      consumed: (responses) => end.consumed(responses),
      close: () => this.#close(number),
    }
  }

  #close(stream: number): void {
    if (!this.#streams.delete(stream)) return
    this.#say({ kind: 'watch.close', stream })
    if (this.#streams.size > 0) return
    this.#port?.close()
    this.#port = undefined
  }

  #told(message: Message): void {
    if (message.kind === 'watch.lost') this.#openAnew()
    else if (message.kind === 'watch.deliver') this.#deliver(message as WatchDeliver)
  }

  #deliver({ opening, streams, responses }: WatchDeliver): void {
    if (opening !== this.#opening) return
    for (let i = 0; i < responses.length; i++) {
      this.#streams.get(streams[i] as number)?.delivered(responses[i] as WatchResponse)
    }
  }

  #openAnew(): void {
    const streams = [...this.#streams.values()].map((end) => end.opened())
    for (let at = 0; at < streams.length; at += STREAMS_AT_ONCE) {
      this.#open(streams.slice(at, at + STREAMS_AT_ONCE), at === 0)
    }
  }

  #open(streams: readonly WatchOpenedStream[], anew: boolean): void {
    if (anew) this.#opening = this.#said + 1
    this.#say({ kind: 'watch.open', group: this.#group, anew, streams })
  }

  #say(message: Unnumbered): void {
    this.#port?.send(this.#door, { ...message, number: ++this.#said } as WatchLineMessage)
  }
}
