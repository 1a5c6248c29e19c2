/**
 * The context of a user's node-local actor. The runtime trusts its arguments and performs effects
 * after the input, where an error would stop the shard, so they are checked here.
 */

import { type Bytes, concatBytes, prefixEnd } from '../../base/bytes.ts'
import { pack } from '../../base/msgpack.ts'
import type { Meter } from '../../base/ports.ts'
import { MalformedMessage, type Schema } from '../../base/schema.ts'
import {
  type ActorKind,
  type Address,
  type AskOptions,
  actorRef,
  type Context,
  type Protocol,
} from '../../runtime/index.ts'
import type { KeyRange, Page, PageLimit, StoreOp } from '../../storage/store.ts'

/** The limit of a message to another node, and of one `write`. */
const MAX_BYTES = 1024 * 1024
const METRIC_NAME = /^\w+$/

type Message = { readonly kind: string }
type Run = (handler: string, code: () => void) => void

/** Returns a copy of `value`. Throws a `TypeError` if it does not fit the schema, or is too large to send. */
export function checkedCopy<T>(schema: Schema<T>, value: T, what: string, isRemote: boolean): T {
  let tuple: unknown
  let copy: T
  try {
    tuple = schema.encode(value)
    copy = schema.decode(tuple)
  } catch (error) {
    if (!(error instanceof MalformedMessage)) throw new TypeError(`${what} does not fit its schema`)
    throw new TypeError(`${error.path && `${error.path} of `}${what} must be ${error.expected}`)
  }
  if (isRemote && pack(tuple).length > MAX_BYTES) {
    throw new TypeError(`${what} is larger than ${MAX_BYTES} bytes`)
  }
  return copy
}

const ADDRESS = actorRef() as Schema<Address>

/** `a | kind, 0 | key as JSON, 0`. JSON escapes NUL and unpaired surrogates, so no prefix contains another. */
export const localRowPrefix = ({ kind, key }: Address): Bytes =>
  new TextEncoder().encode(`a${kind}\0${JSON.stringify(key)}\0`)

function checkBytes(value: Bytes): Bytes {
  if (!(value instanceof Uint8Array)) throw new TypeError('keys and values must be Uint8Arrays')
  return value
}

function unavailable(method: string): never {
  throw new TypeError(`context.${method} is only for built-in actors`)
}

export class LocalContext implements Context<Protocol> {
  readonly #parent: Context<Protocol>
  readonly #protocols: ReadonlyMap<string, Protocol>
  readonly #run: Run
  readonly #prefix: Bytes

  /** `protocols` are those of all users' node-local actors. `run` wraps the continuations. */
  constructor(parent: Context<Protocol>, protocols: ReadonlyMap<string, Protocol>, run: Run) {
    this.#parent = parent
    this.#protocols = protocols
    this.#run = run
    this.#prefix = localRowPrefix(parent.self)
  }

  get self(): Context<Protocol>['self'] {
    return this.#parent.self
  }

  get generation(): number {
    return this.#parent.generation
  }

  get nowMs(): number {
    return this.#parent.nowMs
  }

  get wallMs(): number {
    return this.#parent.wallMs
  }

  get wallUnverified(): boolean {
    return this.#parent.wallUnverified
  }

  get systemMs(): number {
    return this.#parent.systemMs
  }

  get diskWaitMs(): number {
    return this.#parent.diskWaitMs
  }

  get log(): Context['log'] {
    return this.#parent.log
  }

  get meter(): Meter {
    const { meter } = this.#parent
    const record = (method: keyof Meter, name: string, value: number): void => {
      if (!METRIC_NAME.test(name) || !Number.isFinite(value)) {
        throw new TypeError('a metric has a name of letters, digits and underscores, and a number')
      }
      meter[method](`user_${name}`, value)
    }
    return {
      count: (name, amount = 1) => record('count', name, amount),
      gauge: (name, value) => record('gauge', name, value),
      observe: (name, value) => record('observe', name, value),
    }
  }

  writeLog(): void {
    unavailable('writeLog')
  }

  readLog(): never {
    return unavailable('readLog')
  }

  stopwatchUs(): number {
    return this.#parent.stopwatchUs()
  }

  random(bound: number): number {
    return this.#parent.random(bound)
  }

  send(to: Address, message: Message): void {
    this.#parent.send(...this.#checkMessage('message', to, message))
  }

  sendNow(to: Address, message: Message): void {
    this.#parent.sendNow(...this.#checkMessage('message', to, message))
  }

  ask(to: Address, message: Message, options: AskOptions, onResult: (result: never) => void): void {
    const { timeoutMs, now = false } = options ?? {}
    if (!(Number.isFinite(timeoutMs) && timeoutMs >= 0)) {
      throw new TypeError('ask needs { timeoutMs }, a finite number of milliseconds')
    }
    const checked = this.#checkMessage('request', to, message)
    this.#parent.ask(...checked, { timeoutMs, now }, this.#wrap('(result)', onResult) as () => void)
  }

  write(ops: readonly StoreOp[]): void {
    this.#parent.write(this.#ops(ops))
  }

  writeLazily(ops: readonly StoreOp[]): void {
    this.#parent.writeLazily(this.#ops(ops))
  }

  whenDurable(callback: () => void): void {
    this.#parent.whenDurable(this.#wrap('(durable)', callback))
  }

  whenAllDurable(callback: () => void): void {
    this.#parent.whenAllDurable(this.#wrap('(durable)', callback))
  }

  read(key: Bytes): Bytes | undefined {
    return this.#parent.read(this.#key(key))
  }

  fetch(keys: readonly Bytes[], onValues: (values: readonly (Bytes | undefined)[]) => void): void {
    this.#parent.fetch(
      keys.map((key) => this.#key(key)),
      this.#wrap('(fetch)', onValues),
    )
  }

  scan(range: KeyRange, { rows, bytes }: PageLimit, onPage: (page: Page) => void): void {
    if (!(Number.isInteger(rows) && rows > 0 && bytes > 0)) {
      throw new TypeError('scan needs { rows, bytes }, both positive')
    }
    const { length } = this.#prefix
    this.#parent.scan(this.#range(range), { rows, bytes }, (page) => {
      const own = page.rows.map(([key, value]) => [key.subarray(length), value] as const)
      this.#run('(scan)', () => onPage({ rows: own, more: page.more }))
    })
  }

  compact(range: KeyRange, onDone?: () => void): void {
    this.#parent.compact(this.#range(range), onDone && this.#wrap('(compact)', onDone))
  }

  createTimer(callback: () => void): ReturnType<Context['createTimer']> {
    return this.#parent.createTimer(this.#wrap('(timer)', callback))
  }

  /** A higher lane would let the task delay Raft. */
  createTask(_lane: string, callback: () => void): ReturnType<Context['createTask']> {
    return this.#parent.createTask('normal', this.#wrap('(task)', callback))
  }

  stop(actor: ActorKind, key: string): void {
    if (actor.kind !== this.self.kind || key !== this.self.key) {
      throw new TypeError('an actor may stop only itself')
    }
    this.#parent.stop(actor, key)
  }

  mark(name: Parameters<Context['mark']>[0]): void {
    this.#parent.mark(name)
  }

  start(): never {
    return unavailable('start')
  }

  setWallMs(): never {
    return unavailable('setWallMs')
  }

  fatal(): never {
    return unavailable('fatal')
  }

  #wrap<Args extends unknown[]>(name: string, callback: (...args: Args) => void) {
    return (...args: Args): void => this.#run(name, () => callback(...args))
  }

  #checkMessage(type: 'message' | 'request', to: Address, message: Message): [never, never] {
    const address = checkedCopy(ADDRESS, to, 'the address', false)
    if (!address.key.isWellFormed()) throw new TypeError("an actor's key must be valid Unicode")
    const { kind } = message
    const protocol = this.#protocols.get(address.kind)
    if (protocol === undefined) {
      throw new TypeError(`${address.kind} is not a node-local actor of this node's actor files`)
    }
    const definition = protocol[kind]
    if (definition?.type !== type) throw new TypeError(`${address.kind} has no ${type} ${kind}`)
    const body = checkedCopy(definition.body, message, kind, address.node !== this.self.node)
    return [address as never, { kind, ...body } as never]
  }

  #key(key: Bytes): Bytes {
    return concatBytes(this.#prefix, checkBytes(key))
  }

  /** An empty `to` is the end of the actor's keys. */
  #range({ from, to, reverse = false }: KeyRange): KeyRange {
    const end = checkBytes(to).length === 0 ? (prefixEnd(this.#prefix) as Bytes) : this.#key(to)
    return { from: this.#key(from), to: end, reverse }
  }

  /** Copies the values, because the store retains them. */
  #ops(ops: readonly StoreOp[]): StoreOp[] {
    let bytes = 0
    return ops.map((op) => {
      if (op.type !== 'put' && op.type !== 'delete') throw new TypeError('expected put or delete')
      const key = this.#key(op.key)
      bytes += key.length + (op.type === 'put' ? checkBytes(op.value).length : 0)
      if (bytes > MAX_BYTES) throw new TypeError(`a write is larger than ${MAX_BYTES} bytes`)
      const { frees = 0 } = op
      if (!Number.isFinite(frees) || frees < 0)
        throw new TypeError('frees must be a number of bytes')
      if (op.type === 'delete') return { type: 'delete', key, frees }
      return { type: 'put', key, value: new Uint8Array(op.value), frees }
    })
  }
}
