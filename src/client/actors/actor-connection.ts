/** A client's connection to an actor, which lasts through reconnects. */

import type {
  BroadcastArguments,
  BroadcastOf,
  DurableActor,
} from '../../actors/durable/definition.ts'
import type { AttachRequest } from '../../core/durable/operations.ts'
import { checkName, encodeValue } from './arguments.ts'
import { invalid } from './error.ts'
import type { Follower } from './follower.ts'
import { Inbox } from './inbox.ts'
import type { OpenSubscription } from './transport.ts'

/** Yields the broadcasts to one reader. If that is 1024 behind, the oldest are dropped. It throws if the actor ends the connection. */
export interface ActorConnection<A extends DurableActor = DurableActor>
  extends AsyncIterable<BroadcastOf<A>> {
  /** As the actor sees it. It changes when the client reconnects. */
  readonly id: string
  /** Sends one of the kind's `clientBroadcasts` to the other connections. It is dropped while the client reconnects. */
  broadcast(...broadcast: BroadcastArguments<A>): void
  close(): void
}

const MAX_UNREAD_BROADCASTS = 1024

export class JoinedActor implements ActorConnection {
  id = ''
  readonly #follower: Follower
  readonly #closing = new AbortController()
  readonly #signal: AbortSignal
  /** An error, or undefined, is the last one. */
  readonly #inbox = new Inbox<{ readonly broadcast?: unknown; readonly error?: unknown }>()
  #subscription: OpenSubscription | undefined

  constructor(follower: Follower, signal: AbortSignal | undefined) {
    this.#follower = follower
    this.#signal = AbortSignal.any([this.#closing.signal, ...(signal ? [signal] : [])])
  }

  /** Keeps it connected, also if nobody reads it. Resolves to the reason for its end. */
  async run(request: AttachRequest, onJoined: () => void): Promise<unknown> {
    const { items } = this.#inbox
    const onAttached = (subscription: OpenSubscription): void => {
      this.#subscription = subscription
    }
    const following = { request: () => request, signal: this.#signal, onAttached }
    try {
      for await (const { type, data } of this.#follower.follow(following)) {
        if (type === 'value') {
          this.id = data as string
          onJoined()
        } else {
          if (items.length >= MAX_UNREAD_BROADCASTS) items.shift()
          this.#inbox.push({ broadcast: data })
        }
      }
      this.#inbox.push({})
      return invalid('the connection was closed before it was made')
    } catch (error) {
      this.#inbox.push({ error })
      return error
    }
  }

  broadcast(name: string, data: unknown): void {
    const body = encodeValue(data, 'data')
    this.#subscription?.broadcast(checkName(name), body)
  }

  close(): void {
    this.#closing.abort()
  }

  async *[Symbol.asyncIterator]() {
    for (;;) {
      const { broadcast, error } = (await this.#inbox.take(this.#signal)) ?? {}
      if (broadcast !== undefined) yield broadcast as never
      else {
        // A later reader must not wait either.
        this.#inbox.push({ error })
        if (error !== undefined) throw error
        return
      }
    }
  }
}
