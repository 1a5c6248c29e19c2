/**
 * Implements the `context` of one run of a handler. `../handler.ts` documents its public methods.
 *
 * Nothing leaves the actor while the handler runs. Each method validates its arguments, enforces
 * the handler's limits, and records the message, timer, event or *task* (a pending effect or
 * request). `invoke.ts` collects the recorded work with `close()`, for the commit.
 */

import type { z } from 'zod'
import { must } from '../../../base/assert.ts'
import type { Bytes } from '../../../base/bytes.ts'
import { checkKind } from '../../../base/ids.ts'
import { parseJson } from '../../../base/json.ts'
import { VERSION_0_6 } from '../../../base/versions.ts'
import { encodeRowKey } from '../../core/collection-keys.ts'
import { dropCollections } from '../../core/collections.ts'
import { deferredKey, deferredRows, oldDeferredKey, WITHDRAW } from '../../core/deferred.ts'
import { PROBE } from '../../core/deletion.ts'
import { lastEventAfter } from '../../core/events.ts'
import { checkProjectKey, roleOf } from '../../core/iam.ts'
import { isLarge } from '../../core/inline.ts'
import type { Invocation } from '../../core/invocation.ts'
import { checkActorKey, eventRow, keyRow, partitionOf, taskIndexRow } from '../../core/keys.ts'
import type { DurableLimits } from '../../core/limits.ts'
import {
  checkSize,
  MAX_BROADCAST_BYTES,
  MAX_DATA_BYTES,
  MAX_EFFECT_KEY_BYTES,
  MAX_EVENT_BYTES,
  MAX_HANDLER_BROADCAST_BYTES,
  MAX_INPUT_BYTES,
  MAX_REPLY_BYTES,
  MAX_TASK_INDEXES,
  MAX_TIMER_DELAY_MS,
  MAX_TIMER_ID_BYTES,
  MAX_TIMERS,
  utf8Length,
} from '../../core/limits.ts'
import { lostAttempts, MAX_LOST_WORKERS } from '../../core/lost-attempts.ts'
import { newSend, nextSequence } from '../../core/outbox.ts'
import type { WaitChange, Waiter } from '../../core/outcomes.ts'
import type { TimedTaskStore } from '../../core/own-tasks.ts'
import { isPaused, type PauseTarget } from '../../core/pauses.ts'
import {
  type ActorRecord,
  eventRecord,
  isBeforeDeletion,
  type PendingTimer,
  type Send,
  sumBytes,
  type Task,
} from '../../core/record.ts'
import { forgetLater, savedRows } from '../../core/saved.ts'
import { resultBytes } from '../../core/sessions.ts'
import { type Broadcast, broadcastText } from '../../core/subscriptions.ts'
import { checkQueue } from '../../core/task-queues.ts'
import {
  addTask,
  awaitsOutcome,
  failedOutcome,
  NEW_TASK,
  outcomeOf,
  readTask,
  replaceTask,
  resultOf,
  taskIndexOf,
} from '../../core/tasks.ts'
import type {
  ActorId,
  CallResult,
  DurableCaller,
  HandlerRole,
  Requester,
} from '../../core/types.ts'
import {
  CLIENT,
  isWaitId,
  readAbsentWaiter,
  requesterOf,
  waitId,
  waitOf,
  waitRows,
} from '../../core/waits.ts'
import { withdrawRequest } from '../../core/withdrawals.ts'
import type { DurableActor, DurableDeclaration } from '../definition.ts'
import type { Effect } from '../effect.ts'
import type {
  ActorMemory,
  Connections,
  DurableContext,
  EffectAttempts,
  HandlerBudget,
  KeyOption,
  QueueOption,
  Receiver,
  Repeat,
  RequestOptions,
  ResultOptions,
  Schemas,
} from '../handler.ts'
import type { ActiveActor } from '../host/active-actor.ts'
import type { Logger } from '../logger.ts'
import { exceptionOf } from './exception.ts'
import { Outgoing } from './outgoing.ts'
import { nextDueMs, repeatText } from './repeat.ts'
import { RowAccess } from './row-access.ts'
import { RunNotes } from './run-notes.ts'
import { boundedJson, checkedJson, observed } from './values.ts'

/**
 * The placeholder due time of a repeating timer that was just set. `invoke.ts` computes the real
 * time after the handler.
 */
export const UNSCHEDULED = 0
/** The overhead of the row that stores a deferred reply, in addition to the reply itself. */
const STORED_REPLY_BYTES = 64
/** The overhead that each broadcast counts towards the handler's limit, in addition to its data. */
const BROADCAST_BYTES = 256

export interface HandlerServices {
  /** Cluster time in Unix milliseconds. */
  readonly nowMs: number
  readonly recoveredMs?: number | undefined
  hasClusterVersion?(version: number): boolean
  readonly limits?: DurableLimits
  readonly deployment?: number | undefined
  /** Returns whether the named partition of the backlog has waiting effects and no worker. */
  lacksWorker?(partition: string): boolean
  readonly pauses?: readonly PauseTarget[] | undefined
  /** Logs an exception, and returns what an end user may know of it. */
  conceal?(error: string): string
  /** Collects the handler's log, counts and trace steps. If it is absent, they are discarded. */
  readonly notes?: RunNotes
  /** Returns an integer in [0, bound). */
  random(bound: number): number
}

/** The methods for handlers are arrow functions, so that a handler can destructure its context. */
export class HandlerContext
  implements DurableContext<string, Record<never, never>, Schemas, Record<string, unknown>, Schemas>
{
  readonly self: ActorId
  readonly caller: DurableCaller
  readonly sender: ActorId | undefined
  readonly nowMs: number
  readonly collections: RowAccess['collections']
  readonly memory: ActorMemory
  readonly #active: ActiveActor
  readonly #requester: Omit<Requester, 'number'> | undefined
  readonly #waiterOf: Invocation['waiterOf']
  readonly #rows: RowAccess
  readonly #isQuery: boolean
  readonly #input: Pick<Invocation, 'source' | 'input' | 'digestOf'>
  readonly #actor: DurableActor
  readonly #kinds: ReadonlyMap<string, DurableActor>
  readonly #services: HandlerServices
  readonly #outgoing: Outgoing
  readonly #waits: WaitChange[] = []
  readonly #events: Bytes[] = []
  readonly #broadcasts: Broadcast[] = []
  #broadcastBytes = 0
  readonly #effects: number[] = []
  /**
   * The names of the record's task indexes, including the indexes that this handler's new effects
   * need.
   */
  #taskIndexes: Set<string> | undefined
  /**
   * Holds the record with the handler's timers and tasks. The transaction adopts this record only
   * if the handler returns.
   */
  readonly #draft: TimedTaskStore
  #isDeleted = false
  #keepsHistory = false
  #keepsSaved = false
  #deferred: Requester | undefined
  #caught: { readonly error: unknown } | undefined
  #closed = false

  constructor(
    actor: DurableActor,
    { kind, key, caller, source, input, task = 0, onCallerRead, waiterOf, digestOf }: Invocation,
    { record, active, isQuery }: { record: ActorRecord; active: ActiveActor; isQuery: boolean },
    services: HandlerServices,
    kinds: ReadonlyMap<string, DurableActor>,
  ) {
    const { collections, lastCollectionId, sweepFrom } = record
    this.#rows = new RowAccess({
      definition: actor,
      actor: active,
      table: { collections, lastCollectionId, sweepFrom },
      check: (isWrite) => (isWrite ? this.#checkWritable() : this.#checkOpen()),
    })
    this.collections = this.#rows.collections
    this.#isQuery = isQuery
    this.#input = { source, input, digestOf }
    this.self = { kind, key }
    this.sender = caller.actor && { ...caller.actor }
    const copy = { principal: caller.principal, user: caller.user, actor: this.sender }
    this.caller = onCallerRead ? observed(copy, onCallerRead) : copy
    this.nowMs = services.nowMs
    this.#actor = actor
    this.#kinds = kinds
    this.#services = services
    this.#draft = { record, rows: this.#rows.tasks, nowMs: services.nowMs }
    this.#active = active
    this.memory = must(active.state, 'a handler has a state').memory
    if (source === 'request') this.#requester = caller.actor && { ...caller.actor, id: task }
    this.#waiterOf = waiterOf
    this.#outgoing = new Outgoing(this.#rows, source === 'request', services.limits)
  }

  get connections(): Connections {
    return this.#rows.connections
  }

  get log(): Logger {
    return (this.#services.notes ?? new RunNotes('error', false)).logger
  }

  get lastEvent(): number {
    return lastEventAfter(this.#draft.record, this.#events.length, this.#services.recoveredMs)
  }

  get unsentBytes(): number {
    return sumBytes(this.#draft.record.outbox) + this.#draft.record.overflowBytes
  }

  get budget(): HandlerBudget {
    const messageBytes = this.#isQuery ? 0 : this.#outgoing.spaceIn(this.#draft.record)
    return { ...this.#rows.budget, messageBytes }
  }

  get rawInput(): unknown {
    const { source, input } = this.#input
    return source === 'timer' ? input : parseJson(input)
  }

  get callDigest(): string | undefined {
    return this.#input.digestOf?.()
  }

  get deployment(): number {
    return this.#services.deployment ?? 0
  }

  get hasMissedRows(): boolean {
    return this.#active.usedRows?.hasMissed === true
  }

  /**
   * Encodes what the handler of a call or a request has returned. Throws if it cannot be sent or
   * stored.
   */
  encodeReply(value: unknown): string {
    if (this.#deferred !== undefined) return ''
    if (this.#requester !== undefined) return this.#outgoing.encodeReply(value)
    const reply = boundedJson(value, 'reply', MAX_REPLY_BYTES)
    const needsRow = !this.#isQuery && isLarge(reply)
    if (needsRow) this.#rows.charge('write', '', { length: utf8Length(reply) })
    return reply
  }

  /**
   * Returns what the handler has done. Afterwards, the methods that read rows or change anything
   * throw.
   */
  close() {
    const { table, incompatibility, excess } = this.#rows
    this.#closed = true
    const stateVersion = this.#isDeleted ? 0 : this.#actor.version
    const record = { ...this.#draft.record, ...table, stateVersion }
    const work = { sends: this.#outgoing.sends, events: this.#events, effects: this.#effects }
    return {
      record,
      ...work,
      broadcasts: this.#broadcasts,
      deferred: this.#deferred,
      waits: this.#waits,
      keepsHistory: this.#keepsHistory,
      keepsSaved: this.#keepsSaved,
      caught: this.#caught,
      incompatibility,
      excess,
    }
  }

  readonly random = (): number => {
    this.#checkOpen()
    return (this.#services.random(2 ** 26) * 2 ** 27 + this.#services.random(2 ** 27)) / 2 ** 53
  }

  readonly nextTime = (repeat: Repeat, afterMs: number): number | undefined => {
    if (!(afterMs >= 0 && afterMs < Infinity))
      throw new TypeError(`nextTime needs Unix milliseconds, not ${afterMs}`)
    return nextDueMs({ repeat: repeatText(repeat), dueMs: 0 }, afterMs)
  }

  readonly send = (actor: Receiver, key: string): never =>
    this.#methods(actor, key, ['call', 'internal'], (send) => this.#add(send))

  readonly request = (actor: Receiver, key: string, options: RequestOptions): never =>
    this.#methods(actor, key, ['call', 'internal', 'query'], (send) => this.#request(send, options))

  readonly defer = (options?: { readonly keepForRepeat?: boolean }): Requester => {
    const { keepForRepeat = this.#actor.onWithdraw === undefined } = options ?? {}
    this.#checkWritable()
    if (this.#deferred) throw new TypeError('this handler has deferred its reply already')
    const number = nextSequence(this.#draft.record, this.#services.nowMs)
    this.#deferred = this.#waiterOf
      ? this.#deferCall(this.#waiterOf, number, keepForRepeat)
      : this.#deferRequest(number)
    this.#draft.record = { ...this.#draft.record, lastSequence: number }
    return { ...this.#deferred }
  }

  readonly reply = (to: Requester, value: unknown): boolean => {
    this.#checkWritable()
    const requester = checkRequester(to)
    const result: CallResult =
      value instanceof Error
        ? { type: 'threw', ...exceptionOf(value) }
        : { type: 'returned', reply: boundedJson(value, 'reply', MAX_REPLY_BYTES) }
    if (requester.kind === CLIENT) return this.#replyToClient(requester, result)
    const { kind, key, id } = requester
    // Send the reply even if this actor has no row for the request, because another actor may have
    // deferred it. The requester ignores a second reply.
    this.#add(newSend({ kind, key }, '', outcomeOf(result, 'deferred'), id))
    const keys = [deferredKey(requester), oldDeferredKey(requester)]
    return keys.some((each) => this.#rows.takeOwn(deferredRows, each) !== undefined)
  }

  readonly probe = (requester: Requester, options: ResultOptions): number => {
    const { kind, key, id } = checkRequester(requester)
    if (kind === CLIENT)
      throw new TypeError('only an actor can be probed, and this requester is a client')
    return this.#request(newSend({ kind, key }, PROBE, `${id}`), options)
  }

  readonly lacksWorker = (effect: Effect, options?: QueueOption): boolean => {
    const queue = this.#chosenQueue(effect, options?.queue)
    return Object.entries(this.#actor.handlers).some(([handler, each]) => {
      const partition = partitionOf(
        this.#active.row,
        taskIndexOf({ type: 'effect', handler, queue }),
      )
      return each.effect?.name === effect.name && this.#services.lacksWorker?.(partition)
    })
  }

  readonly isPaused = ({ name, queue }: Effect, options?: QueueOption): boolean =>
    isPaused(this.#services.pauses, name, options?.queue ?? queue)

  readonly attemptsOf = (id: number): EffectAttempts | undefined => {
    this.#checkOpen()
    const task = readTask(this.#draft, checkTaskId('attemptsOf', id))
    if (task?.type !== 'effect') return undefined
    return { lost: lostAttempts(task, this.nowMs), lastError: task.error || undefined }
  }

  readonly count = (name: string, amount = 1): void => {
    this.#checkWritable()
    if (typeof name !== 'string' || !/^[a-z\d-]{1,64}$/.test(name))
      throw new TypeError("a counter's name has up to 64 lowercase letters, digits and hyphens")
    if (!Number.isFinite(amount) || amount < 0)
      throw new TypeError(`the counter ${name} can only grow, and not by ${amount}`)
    this.#services.notes?.addCount(name, amount)
  }

  readonly keepSaved = (): void => {
    this.#checkWritable()
    this.#keepsSaved = true
  }

  readonly discardSaved = (): void => {
    this.#checkWritable()
    this.#rows.table = dropCollections(this.#active.row, this.#rows.table, savedRows.name)
    this.#draft.record = { ...this.#draft.record, savedSizes: undefined }
  }

  readonly run = (
    effect: Effect,
    input: unknown,
    options: ResultOptions & QueueOption & KeyOption,
  ): number => {
    if (effect?.isEffect !== true) throw new TypeError('run needs the result of defineEffect')
    const { text } = checkedJson(input, effect.input, 'input', effect.name, MAX_INPUT_BYTES)
    const queue = this.#chosenQueue(effect, options?.queue)
    const key = this.#keyOf(options?.repeats?.key ?? options?.key)
    const task = { ...this.#newTask(options, effect), ...(queue && { queue }), ...(key && { key }) }
    const name = taskIndexOf({ ...task, type: 'effect' })
    const taskIndexes =
      this.#taskIndexes ?? new Set(this.#draft.record.taskIndexes.map(({ name }) => name))
    if (taskIndexes.size >= MAX_TASK_INDEXES - 1 && !taskIndexes.has(name)) {
      const limited = queue === undefined ? 'result handlers' : 'result handlers and chosen queues'
      throw new RangeError(
        `an actor's pending effects may use at most ${MAX_TASK_INDEXES - 2} ${limited}`,
      )
    }
    this.#taskIndexes = taskIndexes.add(name)
    this.#rows.charge('write', taskIndexRow(this.#rows.tasks.actor, name, 0, 0), undefined)
    const { resumes = task.id } = options
    const canResume = resumes !== task.id && this.#services.hasClusterVersion?.(VERSION_0_6)
    const started = {
      type: 'effect',
      input: text,
      ...attemptsAfter(options.repeats),
      ...(canResume && { resumes }),
      dueMs: undefined,
    } as const
    this.#effects.push(this.#start({ ...task, ...started }))
    return task.id
  }

  readonly cancel = (id: number): void => {
    const task = this.#readTask('cancel', id)
    if (task === undefined && !this.#keepsSaved) forgetLater(this.#draft, id)
    if (!awaitsOutcome(task)) return
    const isUndetermined = task.type === 'request' || task.attempts > 0
    const message = `the ${task.type} was cancelled${isUndetermined ? ', but may take place' : ''}`
    const outcome = failedOutcome({ reason: 'cancelled', message, isUndetermined })
    // The cancellation is not the outcome of an attempt, so the result reports no retries.
    const result = resultOf({ ...task, attempts: 0 }, outcome, this.#services.nowMs)
    replaceTask(this.#draft, task, result)
    if (task.type === 'request') withdrawRequest(this.#draft, task)
  }

  readonly withdraw = (id: number): void => {
    const task = this.#readTask('withdraw', id)
    if (task?.type === 'effect') throw new TypeError('an effect cannot be withdrawn; use cancel')
    if (task?.type === 'request' && task.peer) this.#add(newSend(task.peer, WITHDRAW, `${id}`, id))
  }

  readonly emit = (name: string, value?: unknown): void => {
    this.#checkWritable()
    const { kind, events } = this.#actor
    const schema = Object.hasOwn(events, name) ? events[name] : undefined
    if (schema === undefined)
      throw new TypeError(`${kind} has no event ${name}; add it to "events"`)
    const checked = checkedJson(value, schema, 'data', `event ${name}`, MAX_EVENT_BYTES)
    // Subscribers get only what the schema lets through.
    const data = boundedJson(checked.value, 'data', MAX_EVENT_BYTES)
    const event = eventRecord.encode({ name, data })
    // An event counts as two rows, because storing it also deletes the oldest event.
    const row = eventRow(this.#rows.tasks.actor, 0)
    this.#rows.charge('write', row + row, event, 2)
    this.#events.push(event)
  }

  readonly broadcast = (name: string, value: unknown, options?: { to?: string }): void => {
    this.#checkWritable()
    const to = options?.to
    // A missing ID must not turn a private message into a public one.
    if (options !== undefined && typeof to !== 'string')
      throw new TypeError('"to" must be the ID of a connection; leave out the options to reach all')
    const data = broadcastText(name, broadcastData(this.#actor, name, value))
    this.#broadcastBytes += BROADCAST_BYTES + data.length + (to?.length ?? 0)
    if (this.#broadcastBytes > MAX_HANDLER_BROADCAST_BYTES)
      throw new RangeError(`a handler may broadcast at most ${MAX_HANDLER_BROADCAST_BYTES} bytes`)
    this.#broadcasts.push({ to, data })
  }

  readonly setTimer = (name: string, when: number | Repeat, id = ''): void => {
    const others = this.#timersExcept(name, id)
    if (!Object.hasOwn(this.#actor.timers, name)) {
      throw new TypeError(`${this.#actor.kind} has no timer ${name}; add it to "timers"`)
    }
    const repeat = typeof when === 'object' ? repeatText(when) : ''
    const dueMs = repeat ? UNSCHEDULED : this.#after(when as number, `the delay of timer ${name}`)
    if (others.length >= MAX_TIMERS) {
      throw new RangeError(`an actor may have at most ${MAX_TIMERS} pending timers`)
    }
    const timers = [...others, { name, id, dueMs, repeat, attempts: 0 }]
    this.#draft.record = { ...this.#draft.record, timers }
  }

  readonly cancelTimer = (name: string, id = ''): void => {
    this.#draft.record = { ...this.#draft.record, timers: this.#timersExcept(name, id) }
  }

  readonly deleteSelf = (options?: { readonly keepHistory?: boolean }): void => {
    this.#checkWritable()
    this.#keepsHistory = options?.keepHistory === true
    this.#isDeleted = true
  }

  readonly reportError = (error: unknown): void => {
    this.#checkWritable()
    this.#caught ??= { error }
  }

  readonly traceStep = (
    name: string,
    step: { startMs: number; error?: string | undefined },
  ): void => {
    this.#checkWritable()
    this.#services.notes?.addStep(name, this.nowMs - step.startMs, step.error)
  }

  #keyOf(key: string | undefined): string | undefined {
    if (key === undefined) return undefined
    if (typeof key !== 'string' || key === '' || !key.isWellFormed())
      throw new TypeError("an effect's key must be a non-empty string of valid Unicode")
    const error = checkSize("an effect's key", key, MAX_EFFECT_KEY_BYTES)
    if (error !== undefined) throw new RangeError(error)
    return key
  }

  /**
   * Validates and returns the task queue that the handler has chosen. Returns undefined for the
   * effect's default queue.
   */
  #chosenQueue(effect: Effect, queue: string | undefined): string | undefined {
    if (queue === undefined || queue === effect.queue) return undefined
    const error =
      effect.queue === undefined ? 'it runs on the nodes; use declareEffect' : checkQueue(queue)
    if (error === undefined) return queue
    throw new TypeError(`cannot choose that queue for ${effect.name}: ${error}`)
  }

  #deferRequest(number: number): Requester {
    if (this.#requester === undefined)
      throw new TypeError('this handler defers its reply, so it must be called or requested')
    const requester = { ...this.#requester, number }
    this.#rows.addOwn(deferredRows, deferredKey(requester), JSON.stringify(requester))
    return requester
  }

  #deferCall(
    waiterOf: NonNullable<Invocation['waiterOf']>,
    number: number,
    keepForRepeat: boolean,
  ): Requester {
    const { hasKey, ...caller } = waiterOf()
    const waiter: Waiter = hasKey && keepForRepeat ? { ...caller, isKept: true } : caller
    const id = waitId(number, hasKey)
    this.#rows.addOwn(waitRows, encodeRowKey(id), JSON.stringify(waiter))
    this.#waits.push({ id, hasEnded: false })
    return requesterOf(this.#active.row, id)
  }

  #replyToClient(requester: Requester, given: CallResult): boolean {
    const id = waitOf(requester)
    if (!isWaitId(id) || requester.key !== requesterOf(this.#active.row, id).key)
      throw new TypeError('only the actor that a client has called can reply to it')
    const json = this.#rows.takeOwn(waitRows, encodeRowKey(id))
    const waiter: Waiter | undefined =
      json === undefined ? this.#absentWaiter(id) : JSON.parse(json)
    if (waiter === undefined) return false
    const isHidden = waiter.user !== undefined && given.type === 'threw' && given.code === undefined
    const result = isHidden
      ? { ...given, name: 'Error', message: this.#services.conceal?.(given.message) ?? '' }
      : given
    const length = STORED_REPLY_BYTES + resultBytes(result)
    this.#rows.charge('write', keyRow(this.#active.row, id), { length })
    this.#waits.push({ id, hasEnded: true, reply: { ...waiter, result } })
    return true
  }

  /**
   * Returns the waiter of a call that was kept (`keepForRepeat`) after its client gave up. A reply
   * replaces the waiter's row only after the handler has returned, so `#waits` is checked to
   * prevent a second reply.
   */
  #absentWaiter(id: string): Waiter | undefined {
    if (this.#waits.some((each) => each.id === id)) return undefined
    return readAbsentWaiter(this.#draft.record, id, { rows: this.#rows.tasks, nowMs: this.nowMs })
  }

  #request(send: Send, options: RequestOptions): number {
    const timeoutMs = options?.timeoutMs
    const task = this.#newTask(options, undefined)
    const dueMs = timeoutMs === undefined ? undefined : this.#after(timeoutMs, 'timeoutMs')
    this.#add({ ...send, task: task.id })
    return this.#start({ ...task, type: 'request', peer: send.to, dueMs })
  }

  #after(delayMs: number, what: string): number {
    if (typeof delayMs !== 'number' || !(delayMs <= MAX_TIMER_DELAY_MS)) {
      throw new RangeError(`${what} is ${delayMs}; use milliseconds, up to 100 years`)
    }
    return this.#services.nowMs + Math.max(0, Math.ceil(delayMs))
  }

  /** Returns a method for each of the receiver's handlers that has one of the roles. */
  #methods(
    actor: Receiver,
    key: string,
    roles: readonly HandlerRole[],
    add: (send: Send) => unknown,
  ): never {
    const inputs = inputsOf(actor, roles)
    const receiver = this.#kinds.get(actor.kind)
    const error = checkActorKey(key) ?? checkProjectKey(receiver, key)
    if (error !== undefined) throw new TypeError(`cannot send to ${actor.kind}: ${error}`)
    const to = { kind: actor.kind, key }
    const methods: Record<string, (input: unknown) => unknown> = {}
    for (const [name, schema] of inputs) {
      methods[name] = (input) => {
        // The message would wait forever, and so would all later ones to that actor.
        if (
          'declared' in actor &&
          receiver &&
          !roles.includes(roleOf(receiver, name) ?? 'result')
        ) {
          throw new TypeError(`${to.kind} declares ${name}, but has no such handler; add it`)
        }
        const { text } = checkedJson(input, schema, 'input', `${to.kind}.${name}`, MAX_INPUT_BYTES)
        return add(newSend(to, name, text))
      }
    }
    return methods as never
  }

  /**
   * Validates the result options, and returns a new task with its ID. No user code, such as a
   * getter or a schema, may run between this method and `#start`, because that code could start a
   * task with the same ID.
   */
  #newTask(options: ResultOptions, effect: Effect | undefined) {
    this.#checkWritable()
    const { kind, handlers } = this.#actor
    const fitting = Object.keys(handlers).filter(
      (name) => handlers[name]?.role === 'result' && handlers[name].effect === effect,
    )
    const handler = options?.onResult
    if (!fitting.includes(handler)) {
      const what = effect?.name ?? 'a reply'
      throw new TypeError(
        `onResult is ${handler}, but must name a result handler for ${what}; ${kind} has: ${fitting.join(', ') || 'none'}`,
      )
    }
    const { data: schema } = handlers[handler] as unknown as { data: z.ZodType }
    const { text: data } = checkedJson(options.data, schema, 'data', handler, MAX_DATA_BYTES)
    const { nowMs } = this.#services
    const id = options.repeats
      ? this.#freeId(options.repeats)
      : nextSequence(this.#draft.record, nowMs)
    return { ...NEW_TASK, id, handler, data, createdMs: nowMs }
  }

  /**
   * Returns the ID of a repeated result. Throws unless the ID belongs to the actor's current
   * generation and no task has it.
   */
  #freeId({ id, retries = 0, failures = 0 }: NonNullable<ResultOptions['repeats']>): number {
    const isOwn =
      id > 0 && id <= this.#draft.record.lastSequence && !isBeforeDeletion(this.#draft.record, id)
    const isFree = isOwn && this.#readTask('repeats', id) === undefined
    if (isFree && [retries, failures].every(isCount)) return id
    throw new TypeError(
      'repeats must be a result that this actor has received, and whose effect or request it has not already repeated',
    )
  }

  #readTask(user: string, id: number): Task | undefined {
    this.#checkWritable()
    return readTask(this.#draft, checkTaskId(user, id))
  }

  #start(task: Task): number {
    addTask(this.#draft, task, true)
    return task.id
  }

  #timersExcept(name: string, id: string): readonly PendingTimer[] {
    this.#checkWritable()
    if (typeof name !== 'string' || typeof id !== 'string' || !id.isWellFormed()) {
      throw new TypeError("a timer's name and ID must be strings of valid Unicode")
    }
    const error = checkSize(`the ID of timer ${name}`, id, MAX_TIMER_ID_BYTES)
    if (error !== undefined) throw new RangeError(error)
    return this.#draft.record.timers.filter((timer) => timer.name !== name || timer.id !== id)
  }

  #add(send: Send): void {
    this.#checkWritable()
    this.#outgoing.add(send)
  }

  #checkWritable(): void {
    this.#checkOpen()
    if (this.#isQuery)
      throw new TypeError('a query can only read; use handler() instead of query()')
  }

  #checkOpen(): void {
    if (this.#closed) throw new TypeError('a context cannot be used after its handler has returned')
  }
}

/** Returns the JSON text of what the broadcast's schema lets through. */
function broadcastData({ kind, broadcasts }: DurableActor, name: string, value: unknown) {
  const schema = Object.hasOwn(broadcasts, name) ? broadcasts[name] : undefined
  if (schema === undefined)
    throw new TypeError(`${kind} has no broadcast ${name}; add it to "broadcasts"`)
  const checked = checkedJson(value, schema, 'data', `broadcast ${name}`, MAX_BROADCAST_BYTES)
  return boundedJson(checked.value, 'data', MAX_BROADCAST_BYTES)
}

const isCount = (value: number): boolean => Number.isSafeInteger(value) && value >= 0

function checkTaskId(user: string, id: number): number {
  if (isCount(id)) return id
  throw new TypeError(`${user} needs the ID that run or request has returned`)
}

/**
 * Returns the attempt counters with which an effect begins. If a repeated effect was given up for
 * losing its workers, it is given up again after one more loss (see `lost-attempts.ts`).
 */
function attemptsAfter(repeats: ResultOptions['repeats']) {
  const attempts = repeats ? (repeats.retries ?? 0) + 1 : 0
  if (repeats?.failures === undefined) return { attempts }
  return {
    attempts,
    failed: { count: repeats.failures, last: attempts },
    lost: MAX_LOST_WORKERS - 1,
  }
}

/** Validates a requester that user code has passed, and returns a copy. */
function checkRequester(requester: Requester): Requester {
  const { kind, key, id, number } = requester ?? {}
  const isValid =
    kind === CLIENT ? typeof key === 'string' : !(checkKind(kind) ?? checkActorKey(key))
  if (isValid && [id, number].every(Number.isSafeInteger) && id > 0)
    return { kind, key, id, number }
  throw new TypeError('a requester must be what defer has returned')
}

/** Returns the name and the schema of each message. */
function inputsOf(receiver: Receiver, roles: readonly HandlerRole[]) {
  const actor = receiver as Partial<DurableActor & DurableDeclaration> | undefined
  if (actor?.declared === true && actor.inputs !== undefined) return Object.entries(actor.inputs)
  if (actor?.durable === true && actor.handlers !== undefined) {
    const handlers = Object.entries(actor.handlers).filter(([, { role }]) => roles.includes(role))
    return handlers.map(([name, { input }]) => [name, input] as const)
  }
  throw new TypeError(
    'send needs the result of defineDurableActor or declareDurableActor, as in send(account, "bob")',
  )
}
