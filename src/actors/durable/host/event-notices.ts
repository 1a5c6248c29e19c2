/**
 * Tells the threads that have subscribers which actors of a region have emitted events. A host knows no subscriber:
 * it numbers its latest notices, and each thread asks for those after its position, with one long poll per region.
 */

import type { LoadedActor } from '../../../core/durable/batch.ts'
import type { RegionWriteError } from '../../../core/flaredb/region/types.ts'
import type { Caller, Context, Timer } from '../../../runtime/index.ts'
import { MAX_NOTICES, type NoticePosition, type NoticeReply } from '../protocol.ts'
import type { Job } from './active-actor.ts'
import { NOT_READY } from './region-client.ts'

/** A thread polls again at once. If none has for this long, the notices are not kept. */
const KEEP_MS = 10_000

type Poller = Caller<NoticeReply, RegionWriteError>

export class EventNotices {
  readonly #context: Context
  readonly #submit: (job: Job) => void
  readonly #host: number
  /** The last one is at `#position`. */
  #notices: { readonly actor: string; readonly lastEvent: number }[] = []
  #position = 0
  readonly #polls = new Map<Poller, { readonly position: number; readonly timer: Timer }>()
  readonly #idle: Timer

  constructor(context: Context, submit: (job: Job) => void) {
    this.#context = context
    this.#submit = submit
    this.#host = context.random(2 ** 26) * 2 ** 26 + context.random(2 ** 26)
    this.#idle = context.createTimer(() => {
      this.#notices = []
    })
  }

  /** Call it after each commit. */
  add(emitters: ReadonlySet<LoadedActor>): void {
    if (emitters.size === 0) return
    this.#position += emitters.size
    if (!this.#idle.pending) return
    for (const { row, record } of emitters) {
      this.#notices.push({ actor: row, lastEvent: record.lastEvent })
    }
    this.#notices.splice(0, this.#notices.length - MAX_NOTICES)
    for (const caller of this.#polls.keys()) this.#answer(caller, undefined)
  }

  poll(after: NoticePosition | undefined, waitMs: number, caller: Poller): void {
    this.#idle.start(waitMs + KEEP_MS)
    const position = after?.host === this.#host ? after.position : undefined
    if (position !== this.#position) {
      caller.replyNow(this.#since(position))
      return
    }
    // A host that was replaced without knowing it must not claim that nothing has happened.
    const done: Job['done'] = (error) => this.#answer(caller, error)
    const timer = this.#context.createTimer(() =>
      this.#submit({ bytes: 0, isQuery: true, run() {}, done }),
    )
    timer.start(waitMs)
    this.#polls.set(caller, { position, timer })
  }

  close(): void {
    for (const caller of this.#polls.keys()) this.#answer(caller, NOT_READY)
  }

  #answer(caller: Poller, error: RegionWriteError | undefined): void {
    const poll = this.#polls.get(caller)
    if (poll === undefined) return
    this.#polls.delete(caller)
    poll.timer.cancel()
    if (error === undefined) caller.replyNow(this.#since(poll.position))
    else caller.rejectNow(error)
  }

  #since(position = Number.NEGATIVE_INFINITY): NoticeReply {
    const first = this.#notices.length - (this.#position - position)
    const notices = first < 0 ? undefined : this.#notices.slice(first)
    return { next: { host: this.#host, position: this.#position }, notices }
  }
}
