/**
 * One watch on all keys of the source. Unlike the client library's watch, it accepts a large revision
 * in fragments, and hands over all responses that have arrived, so that they share a write.
 */

import type { ClientDuplexStream } from '@grpc/grpc-js'
import {
  WatchDefinition,
  type WatchRequest,
  type WatchResponse,
} from '../../rpc/proto/etcdserverpb/watch.ts'
import type { Endpoints } from '../endpoints.ts'
import { ALL_KEYS } from './reader.ts'

/** The stream pauses at this size. */
const MAX_QUEUED_BYTES = 4 * 1024 * 1024
/** The estimated memory of a decoded response or event, beyond its key and value. */
const OVERHEAD_BYTES = 300

export class ChangeStream {
  readonly #stream: ClientDuplexStream<WatchRequest, WatchResponse>
  #queue: WatchResponse[] = []
  #queuedBytes = 0
  #hasEnded = false
  #wake = (): void => {}

  constructor(endpoints: Endpoints, startRevision: number) {
    this.#stream = endpoints.duplex(WatchDefinition.fullName, WatchDefinition.methods.watch).stream
    const onEnd = (): void => {
      this.#hasEnded = true
      this.#wake()
    }
    this.#stream.on('error', onEnd).on('end', onEnd)
    this.#stream.on('data', (response: WatchResponse) => this.#add(response))
    const value = {
      key: ALL_KEYS,
      rangeEnd: ALL_KEYS,
      startRevision: BigInt(startRevision),
      progressNotify: false,
      filters: [],
      prevKv: false,
      watchId: 0n,
      fragment: true,
    }
    this.#stream.write({ requestUnion: { $case: 'createRequest', value } })
  }

  /** Waits up to `waitMs` for a response. Returns undefined once the stream has ended. */
  async take(waitMs: number): Promise<readonly WatchResponse[] | undefined> {
    if (this.#queue.length === 0 && !this.#hasEnded) {
      const { promise, resolve } = Promise.withResolvers<void>()
      const timer = setTimeout(resolve, waitMs)
      this.#wake = resolve
      await promise
      clearTimeout(timer)
    }
    const responses = this.#queue
    this.#queue = []
    this.#queuedBytes = 0
    this.#stream.resume()
    return responses.length === 0 && this.#hasEnded ? undefined : responses
  }

  close(): void {
    this.#stream.cancel()
  }

  #add(response: WatchResponse): void {
    this.#queue.push(response)
    this.#queuedBytes += OVERHEAD_BYTES
    for (const { kv } of response.events)
      this.#queuedBytes += OVERHEAD_BYTES + (kv?.key.length ?? 0) + (kv?.value.length ?? 0)
    if (this.#queuedBytes >= MAX_QUEUED_BYTES) this.#stream.pause()
    this.#wake()
  }
}
