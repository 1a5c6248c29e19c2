/**
 * A watch client. When its stream is lost, it resumes from its last revision on a random node. Some
 * streams carry further watchers. Each watcher of each stream is recorded separately in the history.
 */

import type {
  WatchCreate,
  WatchResponse,
  WatchStream,
} from '../../../src/api/chainfire/router/chainfire.ts'
import { WatchSender } from '../../../src/api/chainfire/watch-sender.ts'
import type { RandomStream } from '../../engine/world/random.ts'
import { watchedUpTo } from '../checkers/watch.ts'
import type { Connection, WorkloadContext } from './client.ts'
import type { WatchRecord } from './history.ts'
import { randomSpan } from './random-requests.ts'
import { watchOf } from './requests.ts'
import { decodeFrame, UnpooledFrames } from './watch-transport.ts'

const WINDOW_BYTES = 500
const REOPEN_US = 200_000

export class Watcher {
  readonly name: string
  readonly #context: WorkloadContext
  readonly #random: RandomStream
  readonly #key: string
  readonly #end: string
  #connection: Connection | undefined
  #stream: WatchStream | undefined
  #sender: WatchSender | undefined
  /** The watchers of the current stream, by watch ID. Only the first is resumed. */
  #records: readonly WatchRecord[] = []
  /** The watch ID of the last response, if that was a fragment. */
  #fragmenting: number | undefined
  #startRevision: number
  #isStopped = false

  /** Without `range`, it watches one of the workload's keys, or all keys from there on. */
  constructor(
    context: WorkloadContext,
    random: RandomStream,
    number: number,
    range?: { readonly from: string; readonly to: string },
  ) {
    this.name = `w${number}`
    this.#context = context
    this.#random = random
    this.#key = range?.from ?? random.pick(context.keys)
    this.#end = range?.to ?? (random.below(2) === 0 ? '' : '\0')
    this.#startRevision = random.below(2)
  }

  start(): void {
    this.#schedule(this.#random.below(400_000), () => this.#open())
    this.#schedule(this.#random.below(3_000_000), () => this.#perturb())
  }

  /** Closes the stream, and opens no other. */
  stop(): void {
    this.#isStopped = true
    this.#reconnect()
  }

  connectionLost(node: string, shard: number | undefined): void {
    const current = this.#connection
    if (current === undefined || current.node !== node) return
    if (shard !== undefined && current.shard !== shard) return
    this.#reconnect()
  }

  /** The revision up to which the current stream has delivered every event. */
  get upTo(): number {
    const [record] = this.#records
    return record === undefined ? 0 : watchedUpTo(record)
  }

  /** Requests a progress notification. As in etcd, a watcher that starts in the future would prevent it. */
  requestProgress(): void {
    this.#context.requestDrain()
    for (const [id, { create, responses }] of this.#records.entries()) {
      const last = responses.at(-1)?.response
      if (id > 0 && last && !last.canceled && create.startRevision > last.header.revision)
        this.#stream?.cancel(id)
    }
    this.#stream?.progress()
  }

  #open(): void {
    if (this.#isStopped) return
    const connection = this.#context.connect(this.#random)
    if (connection === undefined) {
      this.#schedule(REOPEN_US, () => this.#open())
      return
    }
    this.#context.requestDrain()
    const records = [this.#newRecord(connection, this.#key, this.#end, this.#startRevision)]
    for (let others = this.#random.pick([0, 0, 1, 1, 2, 4]); others > 0; others--) {
      records.push(this.#randomRecord(connection, records.length))
    }
    this.#connection = connection
    this.#records = records
    this.#fragmenting = undefined
    const sender = new WatchSender(new UnpooledFrames(), connection.watchMemory, {
      sendFrame: (frame) => {
        this.#onResponse(decodeFrame(frame))
        return this.#isWritable(sender)
      },
      consumed: (bytes) => stream.consumed(bytes),
      evict: () => this.#reconnect(),
    })
    const stream = connection.chainfire.watch(WINDOW_BYTES, (response) => sender.send(response))
    this.#sender = sender
    this.#stream = stream
    for (const record of records) stream.create(record.create)
  }

  /** A watcher with any options. It may be invalid, or start in the future. */
  #randomRecord(connection: Connection, watchId: number): WatchRecord {
    const random = this.#random
    const { keys, seenRevision } = this.#context
    const [key, end] =
      random.below(3) === 0 ? [random.pick(['', '\0']), '\0'] : randomSpan(random, keys)
    const start = random.below(30) === 0 ? -1 : Math.max(0, seenRevision - random.between(-10, 20))
    const [noPut, noDelete] = [random.below(5) === 0, random.below(5) === 0]
    return this.#newRecord(connection, key, end, start, { watchId, noPut, noDelete })
  }

  #newRecord(
    { node }: Connection,
    key: string,
    end: string,
    startRevision: number,
    options: Partial<WatchCreate> = {},
  ): WatchRecord {
    const create = watchOf(key, end, startRevision, {
      ...options,
      prevKv: this.#random.below(3) === 0,
      fragment: this.#random.below(3) === 0,
      progressNotify: this.#random.below(3) === 0,
    })
    const record = { client: this.name, node, create, responses: [], ended: false }
    this.#context.history.watches.push(record)
    return record
  }

  /** The client stops reading now and then. */
  #isWritable(sender: WatchSender): boolean {
    if (sender.isBlocked) return false
    if (this.#random.below(3) > 0) return true
    this.#schedule(this.#random.longTailed(100, 40_000), () => {
      this.#context.requestDrain()
      if (this.#sender === sender) sender.drained()
    })
    return false
  }

  #onResponse(response: WatchResponse): void {
    const { scheduler } = this.#context
    const { watchId } = response
    const interrupts = (this.#fragmenting ?? watchId) !== watchId
    this.#fragmenting = response.fragment ? watchId : undefined
    // A refusal has no watch ID. It answers the first create that has no response yet.
    const isRefusal = watchId < 0 && response.created
    const target = isRefusal
      ? this.#records.findIndex(({ responses }) => responses.length === 0)
      : watchId
    this.#records.forEach((record, id) => {
      const last = record.responses.at(-1)?.response
      // A progress response for the entire stream covers the watchers that exist.
      if (target === id || (target < 0 && last !== undefined && !last.canceled)) {
        record.responses.push({ atUs: scheduler.nowUs, response, interrupts })
      }
    })
    scheduler.note(this.name, 'told', response.header.revision + response.events.length)
    if (!response.canceled || watchId !== 0) return
    const stream = this.#stream
    this.#startRevision = Math.max(response.compactRevision, this.#startRevision)
    this.#schedule(this.#random.longTailed(100, 40_000), () => {
      this.#context.requestDrain()
      if (this.#stream === stream) this.#reconnect()
    })
  }

  /** Periodically requests progress, cancels another watcher or closes the stream. */
  #perturb(): void {
    this.#schedule(500_000 + this.#random.below(4_000_000), () => this.#perturb())
    if (this.#stream === undefined) return
    this.#context.requestDrain()
    const action = this.#random.below(4)
    if (action > 1) this.#stream.progress()
    else if (action === 1) this.#stream.cancel(this.#random.between(1, 3))
    else this.#reconnect()
  }

  #reconnect(): void {
    const [record] = this.#records
    if (record === undefined || record.ended) return
    for (const each of this.#records) each.ended = true
    this.#sender?.close()
    this.#sender = undefined
    this.#stream?.close()
    this.#stream = undefined
    this.#connection = undefined
    const created = record.responses.some(({ response }) => response.created)
    if (created) this.#startRevision = Math.max(this.#startRevision, watchedUpTo(record) + 1)
    this.#schedule(REOPEN_US, () => this.#open())
  }

  #schedule(delayUs: number, run: () => void): void {
    this.#context.scheduler.after(delayUs, { node: this.name, kind: 'watcher' }, run)
  }
}
