/** The context of one handler. It validates and collects the handler's messages and timers. */

import type { Invocation } from '../../core/durable/apply.ts'
import { checkProjectKey } from '../../core/durable/iam.ts'
import { checkActorKey } from '../../core/durable/keys.ts'
import {
  checkSize,
  MAX_INPUT_BYTES,
  MAX_SEND_BYTES,
  MAX_SENDS,
  MAX_TIMER_DELAY_MS,
  MAX_TIMER_ID_BYTES,
  MAX_TIMERS,
} from '../../core/durable/limits.ts'
import { newSend } from '../../core/durable/outbox.ts'
import type { ActorRecord, PendingTimer, Send } from '../../core/durable/record.ts'
import type { ActorId } from '../../core/durable/types.ts'
import type { ActiveActor } from './active-actor.ts'
import type { DurableActor, DurableContext, DurableDeclaration } from './definition.ts'
import { RowAccess } from './row-access.ts'
import { boundedJson, parseInput } from './values.ts'

export interface HandlerServices {
  /** Cluster time in Unix milliseconds. */
  readonly nowMs: number
  /** Returns an integer in [0, bound). */
  random(bound: number): number
}

/** Its methods are bound, so that a handler can destructure it. */
export class HandlerContext implements DurableContext {
  readonly self: ActorId
  readonly sender: ActorId | undefined
  readonly nowMs: number
  readonly collections: RowAccess['collections']
  readonly #rows: RowAccess
  readonly #isQuery: boolean
  readonly #actor: DurableActor
  readonly #kinds: ReadonlyMap<string, DurableActor>
  readonly #services: HandlerServices
  readonly #sends: Send[] = []
  #sendBytes = 0
  #timers: readonly PendingTimer[]
  #isDeleted = false
  #closed = false

  constructor(
    actor: DurableActor,
    { kind, key, sender }: Invocation,
    { record, active, isQuery }: { record: ActorRecord; active: ActiveActor; isQuery: boolean },
    services: HandlerServices,
    kinds: ReadonlyMap<string, DurableActor>,
  ) {
    const { timers, collections, lastCollectionId, sweepFrom } = record
    this.#rows = new RowAccess({
      definition: actor,
      actor: active,
      table: { collections, lastCollectionId, sweepFrom },
      check: (isWrite) => (isWrite ? this.#checkWritable() : this.#checkOpen()),
    })
    this.collections = this.#rows.collections
    this.#isQuery = isQuery
    this.self = { kind, key }
    this.sender = sender && { ...sender }
    this.nowMs = services.nowMs
    this.#actor = actor
    this.#kinds = kinds
    this.#services = services
    this.#timers = timers
  }

  get isDeleted(): boolean {
    return this.#isDeleted
  }

  /** Returns the handler's effects. From now on, the other methods throw. */
  close() {
    const { table: collections, incompatibility, excess } = this.#rows
    this.#closed = true
    return { sends: this.#sends, timers: this.#timers, collections, incompatibility, excess }
  }

  readonly random = (): number => {
    this.#checkOpen()
    return (this.#services.random(2 ** 26) * 2 ** 27 + this.#services.random(2 ** 27)) / 2 ** 53
  }

  readonly send = (actor: DurableActor | DurableDeclaration, key: string): never => {
    const inputs = inputsOf(actor)
    const receiver = this.#kinds.get(actor.kind)
    const error = checkActorKey(key) ?? checkProjectKey(receiver, key)
    if (error !== undefined) throw new TypeError(`cannot send to ${actor.kind}: ${error}`)
    const to = { kind: actor.kind, key }
    const messages: Record<string, (input: unknown) => void> = {}
    for (const [name, schema] of inputs) {
      messages[name] = (input) => {
        // The message would wait forever, and so would all later ones to that actor.
        if ('declared' in actor && receiver && !Object.hasOwn(receiver.handlers, name)) {
          throw new TypeError(`${to.kind} declares ${name}, but has no such handler; add it`)
        }
        const text = boundedJson(input, 'input', MAX_INPUT_BYTES)
        const parsed = parseInput(`${to.kind}.${name}`, schema, text)
        if ('error' in parsed) throw new TypeError(parsed.error)
        this.#add(newSend(to, name, text))
      }
    }
    return messages as never
  }

  readonly setTimer = (name: string, afterMs: number, id = ''): void => {
    const others = this.#timersExcept(name, id)
    if (!Object.hasOwn(this.#actor.timers, name)) {
      throw new TypeError(`${this.#actor.kind} has no timer ${name}; add it to "timers"`)
    }
    if (typeof afterMs !== 'number' || !(afterMs <= MAX_TIMER_DELAY_MS)) {
      throw new RangeError(
        `the delay of timer ${name} is ${afterMs}; use milliseconds, up to 100 years`,
      )
    }
    if (others.length >= MAX_TIMERS) {
      throw new RangeError(`an actor may have at most ${MAX_TIMERS} pending timers`)
    }
    const dueMs = this.#services.nowMs + Math.max(0, Math.ceil(afterMs))
    this.#timers = [...others, { name, id, dueMs }]
  }

  readonly cancelTimer = (name: string, id = ''): void => {
    this.#timers = this.#timersExcept(name, id)
  }

  readonly deleteSelf = (): void => {
    this.#checkWritable()
    this.#isDeleted = true
  }

  #timersExcept(name: string, id: string): readonly PendingTimer[] {
    this.#checkWritable()
    if (typeof name !== 'string' || typeof id !== 'string' || !id.isWellFormed()) {
      throw new TypeError("a timer's name and ID must be strings of valid Unicode")
    }
    const error = checkSize(`the ID of timer ${name}`, id, MAX_TIMER_ID_BYTES)
    if (error !== undefined) throw new RangeError(error)
    return this.#timers.filter((timer) => timer.name !== name || timer.id !== id)
  }

  #add(send: Send): void {
    this.#checkWritable()
    if (this.#sends.length === MAX_SENDS || this.#sendBytes + send.bytes > MAX_SEND_BYTES) {
      const limit = `${MAX_SENDS} messages and ${MAX_SEND_BYTES} bytes`
      throw new RangeError(`a handler may send at most ${limit}; send the rest from a timer`)
    }
    this.#sends.push(send)
    this.#sendBytes += send.bytes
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

/** Returns the name and the schema of each message. */
function inputsOf(actor: Partial<DurableActor & DurableDeclaration> | undefined) {
  if (actor?.declared === true && actor.inputs !== undefined) return Object.entries(actor.inputs)
  if (actor?.durable === true && actor.handlers !== undefined) {
    const handlers = Object.entries(actor.handlers).filter(([, each]) => !('isQuery' in each))
    return handlers.map(([name, { input }]) => [name, input] as const)
  }
  throw new TypeError(
    'send needs the result of defineDurableActor or declareDurableActor, as in send(account, "bob")',
  )
}
