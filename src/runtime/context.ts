/**
 * The `Context` of one generation of an actor.
 *
 * Writes, messages and reads are buffered while an input runs. `commit` performs them in order when
 * it returns; if it throws, `close` discards them.
 */

import { assert } from '../base/assert.ts'
import type { Bytes } from '../base/bytes.ts'
import type { GroupId } from '../base/ids.ts'
import type { Mark } from '../base/marks.ts'
import type { Log, Meter } from '../base/ports.ts'
import { compactionDebtOf } from '../storage/compaction-debt.ts'
import type { LogOp, LogPage } from '../storage/raft-log.ts'
import { explainStoreError } from '../storage/record.ts'
import {
  type KeyRange,
  keyToString,
  type Page,
  type PageLimit,
  type StoreOp,
} from '../storage/store.ts'
import { type AskOptions, type Context, OutsideInput, type Task, type Timer } from './actor.ts'
import type { Cell } from './cell.ts'
import { type Envelope, type RequestEnvelope, replyTo } from './codec.ts'
import type { Compactions } from './compactions.ts'
import type { Deadlines, TimerDeadline } from './deadlines.ts'
import type { DiskQueue } from './disk-queue.ts'
import type { DurabilityQueue } from './durability-queue.ts'
import type { Platform } from './platform.ts'
import {
  type ActorKind,
  type ActorRef,
  type Address,
  type Caller,
  formatAddress,
  type Lane,
  type Message,
  type Protocol,
} from './protocol.ts'
import type { OnResult, Router } from './router.ts'
import type { TurnClock } from './turn.ts'

/** The dependencies that all contexts of a shard share. */
export interface ShardServices {
  readonly platform: Platform
  readonly clock: TurnClock
  readonly router: Router
  readonly disk: DiskQueue
  readonly durability: DurabilityQueue
  readonly compactions: Compactions<Cell>
  readonly timers: Deadlines<TimerDeadline>
  readonly maxPendingRequests: number
  readonly maxPage: PageLimit
  schedule(cell: Cell): void
  start(kind: string, key: string): void
  stop(kind: string, key: string): void
  fatal(reason: string): never
}

const USED_OUTSIDE_INPUT =
  "the actor's context, a table or a caller was used while the actor had no input; they work in create, a handler or a callback, and after awaiting the context's own promises, but not in inspect, or in a callback or after an await of a promise from elsewhere"

export class ActorContext implements Context<Protocol> {
  readonly self: ActorRef<Protocol>
  readonly generation: number
  readonly #cell: Cell
  readonly #shard: ShardServices
  readonly #startedTimers = new Set<Timer>()
  #effects: (() => void)[] = []
  /** Writes of the current input. They are indexed by key only if the input also reads. */
  #unindexedWrites: (readonly StoreOp[])[] = []
  readonly #writesByKey = new Map<string, StoreOp>()
  #state: 'idle' | 'in-input' | 'closed' = 'idle'
  /** The last part of the current input, if that was extended. */
  #onInputEnd: (() => void) | undefined
  #failure: { readonly error: unknown } | undefined
  #pendingRequests = 0
  #log: Log | undefined

  constructor(cell: Cell, shard: ShardServices) {
    this.self = cell.definition.ref(cell.address.node, cell.address.key)
    this.generation = cell.generation
    this.#cell = cell
    this.#shard = shard
  }

  beginInput(): void {
    assert(this.#state === 'idle', 'an actor handles one input at a time')
    this.#state = 'in-input'
  }

  get isExtended(): boolean {
    return this.#onInputEnd !== undefined
  }

  /**
   * Runs the last part of the current input. Throws the error that was passed to `fail`, if any.
   */
  endInput(): void {
    const onEnd = this.#onInputEnd
    this.#onInputEnd = undefined
    onEnd?.()
    if (this.#failure !== undefined) throw this.#failure.error
  }

  commit(): void {
    this.#state = 'idle'
    if (this.#effects.length === 0) return
    const effects = this.#effects
    this.#effects = []
    if (this.#unindexedWrites.length > 0) this.#unindexedWrites = []
    if (this.#writesByKey.size > 0) this.#writesByKey.clear()
    this.#shard.disk.beginGroup()
    for (const effect of effects) effect()
  }

  /** Ends the generation. None of its continuations runs afterwards. */
  close(): void {
    this.#state = 'closed'
    for (const timer of this.#startedTimers) timer.cancel()
    if (this.#pendingRequests > 0) this.#shard.router.cancelRequests(this)
    this.#cell.mailbox.remove((input) => input.type === 'continuation')
  }

  callerOf(request: RequestEnvelope): Caller<unknown, unknown> {
    return new RequestCaller(request, this.#send)
  }

  get nowMs(): number {
    return this.#shard.clock.nowMs
  }

  get wallMs(): number {
    return this.#shard.clock.wallMs
  }

  get wallUnverified(): boolean {
    return this.#shard.clock.wallUnverified
  }

  get systemMs(): number {
    return this.#shard.clock.systemMs
  }

  get diskWaitMs(): number {
    return this.#shard.disk.waitMs(this.nowMs)
  }

  get compactionDebt(): number {
    return compactionDebtOf(this.#shard.platform.store.stats())
  }

  get log(): Log {
    this.#log ??= withActorField(this.#shard.platform.log, formatAddress(this.self))
    return this.#log
  }

  get meter(): Meter {
    return this.#shard.platform.meter
  }

  stopwatchUs(): number {
    return this.#shard.platform.stopwatchUs()
  }

  random(bound: number): number {
    return this.#shard.platform.random.below(bound)
  }

  setWallMs(wallMs: number, verified: boolean): void {
    this.#shard.clock.setWallMs(wallMs, verified)
  }

  send(to: Address, message: Message): void {
    this.#send({ type: 'message', to, from: this.self, message }, false)
  }

  sendNow(to: Address, message: Message): void {
    this.#send({ type: 'message', to, from: this.self, message }, true)
  }

  ask(to: Address, message: Message, options: AskOptions, onResult: OnResult): void {
    this.#defer(() => {
      const { router, maxPendingRequests } = this.#shard
      if (this.#pendingRequests >= maxPendingRequests) {
        this.#resume(() => onResult({ ok: false, reason: 'overloaded' }))
        return
      }
      this.#pendingRequests++
      const route = { to, from: this.self, message }
      const request = router.createRequest(
        this,
        route,
        this.nowMs + options.timeoutMs,
        (result) => {
          this.#pendingRequests--
          this.#resume(() => onResult(result))
        },
      )
      this.#route(request, options.now === true)
    })
  }

  write(ops: readonly StoreOp[]): void {
    this.#write(ops, false)
  }

  writeLazily(ops: readonly StoreOp[]): void {
    this.#write(ops, true)
  }

  writeLog(ops: readonly LogOp[]): void {
    this.#defer(() => {
      this.#cell.lastWrite = this.#shard.disk.writeLog(ops)
    })
  }

  whenDurable(callback: () => void): void {
    this.#defer(() => this.#shard.durability.afterTurn(() => this.#resume(callback)))
  }

  whenAllDurable(callback: () => void): void {
    this.#defer(() => {
      this.#shard.durability.afterWrite(this.#cell.lastWrite, () => this.#resume(callback))
    })
  }

  read(key: Bytes): Bytes | undefined {
    this.#assertInInput()
    const { disk, platform } = this.#shard
    if (this.#unindexedWrites.length > 0) {
      for (const ops of this.#unindexedWrites.splice(0)) {
        for (const op of ops) this.#writesByKey.set(keyToString(op.key), op)
      }
    }
    const ownWrite =
      this.#writesByKey.size === 0 ? undefined : this.#writesByKey.get(keyToString(key))
    if (ownWrite === undefined) return disk.overlay.read(platform.store, key)
    return ownWrite.type === 'put' ? ownWrite.value : undefined
  }

  readLog(group: GroupId, from: number, maxBytes: number): LogPage {
    this.#assertInInput()
    return this.#shard.platform.store.readLog(group, from, maxBytes)
  }

  fetch(keys: readonly Bytes[], onValues: (values: readonly (Bytes | undefined)[]) => void): void {
    this.#defer(() => {
      const { disk, platform } = this.#shard
      disk.overlay.fetch(platform.store, keys, (error, values = []) => {
        if (error !== undefined)
          this.fatal(`failed to read from the store: ${explainStoreError(error)}`)
        this.#resume(() => onValues(values))
      })
    })
  }

  scan(range: KeyRange, limit: PageLimit, onPage: (page: Page) => void): void {
    assert(limit.rows > 0, 'a page holds at least one row')
    this.#defer(() => {
      const { disk, platform, maxPage } = this.#shard
      const rows = Math.min(limit.rows, maxPage.rows)
      const bytes = Math.min(limit.bytes, maxPage.bytes)
      const bounded = { rows, bytes, omitsValues: limit.omitsValues }
      disk.overlay.scan(platform.store, range, bounded, (error, page) => {
        if (error !== undefined) this.fatal(`failed to scan the store: ${explainStoreError(error)}`)
        this.#resume(() => onPage(page ?? { rows: [], more: false }))
      })
    })
  }

  compact(range: KeyRange, onDone?: () => void): void {
    const resume = onDone && (() => this.#resume(onDone))
    // The deletions must reach the store first.
    this.whenAllDurable(() => this.#shard.compactions.request(this.#cell, range, resume))
  }

  // Timers and tasks take effect at once: if the input throws, `close` cancels them anyway.

  createTimer(callback: () => void): Timer {
    let current: TimerDeadline | undefined
    const timer: Timer = {
      get pending() {
        return current !== undefined
      },
      start: (afterMs) => {
        this.#assertInInput()
        assert(Number.isFinite(afterMs) && afterMs >= 0, 'a timer delay is finite and not negative')
        timer.cancel()
        const run = (): void => {
          // The timer may have been cancelled or restarted while this input was queued.
          if (current !== deadline) return
          timer.cancel()
          callback()
        }
        const deadline = { atMs: this.nowMs + afterMs, live: true, fire: () => this.#resume(run) }
        current = deadline
        this.#shard.timers.add(deadline)
        this.#startedTimers.add(timer)
      },
      cancel: () => {
        if (current?.live) this.#shard.timers.cancel(current)
        current = undefined
        this.#startedTimers.delete(timer)
      },
    }
    return timer
  }

  createTask(lane: Lane, callback: () => void): Task {
    let queued = false
    const run = (): void => {
      queued = false
      callback()
    }
    return {
      schedule: () => {
        this.#assertInInput()
        if (queued) return
        queued = true
        this.#resume(run, lane)
      },
    }
  }

  extendInput(onEnd: () => void): void {
    this.#assertInInput()
    assert(!this.isExtended, 'an input is extended at most once')
    this.#onInputEnd = onEnd
  }

  fail(error: unknown): void {
    this.#failure ??= { error }
    // The end of any input throws the error, so an idle actor needs only an empty one.
    if (this.#state === 'idle') this.#resume(() => {})
  }

  start({ kind }: ActorKind, key: string): void {
    this.#defer(() => this.#shard.start(kind, key))
  }

  stop({ kind }: ActorKind, key: string): void {
    this.#defer(() => this.#shard.stop(kind, key))
  }

  mark(name: Mark): void {
    this.#shard.platform.mark(name)
  }

  fatal(reason: string): never {
    return this.#shard.fatal(reason)
  }

  readonly #send = (envelope: Envelope, now: boolean): void => {
    this.#defer(() => this.#route(envelope, now))
  }

  /** Delivers to a local actor at once, because that actor's effects wait for the same batch. */
  #route(envelope: Envelope, now: boolean): void {
    const { router, durability } = this.#shard
    if (now || router.isLocalActor(envelope.to)) router.route(envelope)
    else durability.afterTurn(() => router.route(envelope))
  }

  #write(ops: readonly StoreOp[], lazy: boolean): void {
    if (ops.length === 0) return
    this.#defer(() => {
      this.#cell.lastWrite = this.#shard.disk.write(ops, lazy)
    })
    this.#unindexedWrites.push(ops)
  }

  #defer(effect: () => void): void {
    this.#assertInInput()
    this.#effects.push(effect)
  }

  /** Queues a continuation as an input of this generation. */
  #resume(run: () => void, lane: Lane = 'system'): void {
    if (this.#state === 'closed') return
    this.#cell.mailbox.push(lane, { type: 'continuation', run })
    this.#shard.schedule(this.#cell)
  }

  #assertInInput(): void {
    if (this.#state !== 'in-input') throw new OutsideInput(USED_OUTSIDE_INPUT)
  }
}

class RequestCaller implements Caller<unknown, unknown> {
  readonly #request: RequestEnvelope
  readonly #send: (reply: Envelope, now: boolean) => void

  constructor(request: RequestEnvelope, send: (reply: Envelope, now: boolean) => void) {
    // Only the kind is kept, so that a waiting caller does not retain a large message.
    this.#request = { ...request, message: { kind: request.message.kind } }
    this.#send = send
  }

  get address(): Address {
    return this.#request.from
  }

  reply(value: unknown): void {
    this.#send(replyTo(this.#request, { ok: true, value }), false)
  }

  replyNow(value: unknown): void {
    this.#send(replyTo(this.#request, { ok: true, value }), true)
  }

  reject(error: unknown): void {
    this.#send(replyTo(this.#request, { ok: false, reason: 'rejected', error }), false)
  }

  rejectNow(error: unknown): void {
    this.#send(replyTo(this.#request, { ok: false, reason: 'rejected', error }), true)
  }
}

function withActorField(log: Log, actor: string): Log {
  return {
    debug: (fields, message) => log.debug({ ...fields, actor }, message),
    info: (fields, message) => log.info({ ...fields, actor }, message),
    warn: (fields, message) => log.warn({ ...fields, actor }, message),
    error: (fields, message) => log.error({ ...fields, actor }, message),
  }
}
