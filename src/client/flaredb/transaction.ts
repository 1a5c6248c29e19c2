/**
 * Transactions. Reads see one snapshot plus the transaction's own writes, which are buffered until
 * commit. The first attempt is optimistic. After a conflict, the next one queues for the keys.
 */

import {
  type Aborted,
  Mutation_Action as Action,
  type CommitResponse,
  type Mutation,
  type Row,
  TxnDefinition,
  type TxnKey,
} from '../../../generated/proto/flaredb/v1/flaredb.ts'
import { backoffMs } from '../../base/backoff.ts'
import { type Bytes, compareBytes, copyBytes, EMPTY } from '../../base/bytes.ts'
import { deepCopy } from '../../base/deep-copy.ts'
import { sleep } from '../clock.ts'
import type { CallOptions } from '../endpoints.ts'
import { bytesOf, type Text } from '../values.ts'
import type { Calls } from './calls.ts'
import { Conflict, FlareError } from './errors.ts'
import type { Namespace, PageOptions } from './namespace.ts'
import { rangeOf } from './range.ts'

type ScanOptions = Omit<PageOptions, 'at' | 'keysOnly'>

/** The version of an uncommitted row. */
const NO_VERSION = 0n
/** The server's limit for one request. */
const MAX_GET_KEYS = 1024

/**
 * One attempt of a FlareDB transaction, which `transact` passes to your function. Its reads see one
 * snapshot plus its own writes, which are buffered until the commit.
 */
export class Transaction {
  /** The snapshot timestamp of all reads. */
  readonly start: bigint
  readonly #open: (name: string) => Namespace
  readonly #namespaces = new Map<string, TxnNamespace>()

  constructor(start: bigint, open: (name: string) => Namespace) {
    this.start = start
    this.#open = open
  }

  namespace(name = 'default'): TxnNamespace {
    // The server takes an empty name for the default namespace, so both names must share one
    // buffer.
    if (name === '') return this.namespace()
    const scoped = this.#namespaces.get(name) ?? new TxnNamespace(this.#open(name), this.start)
    this.#namespaces.set(name, scoped)
    return scoped
  }

  /** Returns a copy of the buffered writes, in order of each key's first write. */
  mutations(): Mutation[] {
    return deepCopy(this.bufferedWrites())
  }

  /** Like `mutations`, but without the cost of a copy. @internal */
  bufferedWrites(): Mutation[] {
    return [...this.#namespaces.values()].flatMap((scoped) => scoped.bufferedWrites())
  }

  /** See `TxnNamespace.checkWithdrawnInserts`. @internal */
  async checkWithdrawnInserts(): Promise<void> {
    for (const scoped of this.#namespaces.values()) await scoped.checkWithdrawnInserts()
  }
}

/**
 * A handle that reads and writes one strong namespace within a transaction. Get one from
 * `transaction.namespace`.
 */
export class TxnNamespace {
  readonly #namespace: Namespace
  readonly #startTs: bigint
  readonly #writes = new Map<string, Mutation>()
  /**
   * The keys that must not exist in the snapshot, because this transaction's first write of them
   * was an insert.
   */
  readonly #inserted = new Set<string>()

  constructor(namespace: Namespace, startTs: bigint) {
    this.#namespace = namespace
    this.#startTs = startTs
  }

  async get(key: Text): Promise<Row | undefined> {
    const buffered = this.#bufferedWrite(bytesOf(key))
    if (buffered !== undefined) return buffered.row
    return this.#namespace.get(key, { at: this.#startTs })
  }

  /** Returns the keys that exist, in request order. */
  async getMany(keys: readonly Text[]): Promise<readonly Row[]> {
    const requested = keys.map(bytesOf)
    const unbuffered = requested.filter((key) => this.#bufferedWrite(key) === undefined)
    const rows =
      unbuffered.length === 0
        ? []
        : await this.#namespace.getMany(unbuffered, { at: this.#startTs })
    const found = new Map(rows.map((row) => [nameOf(row.key), row]))
    return requested.flatMap((key) => {
      const buffered = this.#bufferedWrite(key)
      return (buffered === undefined ? found.get(nameOf(key)) : buffered.row) ?? []
    })
  }

  scan(options: ScanOptions = {}): AsyncGenerator<Row, void, void> {
    return this.#scan(deepCopy(options))
  }

  async *#scan(options: ScanOptions): AsyncGenerator<Row, void, void> {
    const { reverse = false } = options
    const sign = reverse ? -1 : 1
    const buffered = this.#bufferedWritesIn(options).sort(
      (a, b) => sign * compareBytes(a.key, b.key),
    )
    for await (const row of this.#namespace.scan({ ...options, at: this.#startTs })) {
      while (buffered[0] !== undefined && sign * compareBytes(buffered[0].key, row.key) < 0) {
        yield* rowsOf(buffered.shift() as Mutation)
      }
      const same = buffered[0] !== undefined && compareBytes(buffered[0].key, row.key) === 0
      if (same) yield* rowsOf(buffered.shift() as Mutation)
      else yield row
    }
    for (const mutation of buffered) yield* rowsOf(mutation)
  }

  put(key: Text, value: Text): void {
    this.#write(key, Action.PUT, bytesOf(value))
  }

  /**
   * Writes a key that must not exist. The commit fails if it does, even if the transaction goes on
   * to overwrite or delete it.
   */
  insert(key: Text, value: Text): void {
    const bytes = bytesOf(key)
    const buffered = this.#bufferedWrite(bytes)
    if (buffered?.row !== undefined)
      throw new Conflict('exists', 'this transaction already wrote the key')
    // A key that this transaction deleted may exist in the snapshot.
    if (buffered === undefined) this.#inserted.add(nameOf(bytes))
    this.#write(bytes, Action.PUT, bytesOf(value))
  }

  delete(key: Text): void {
    this.#write(key, Action.DELETE, EMPTY)
  }

  /** Makes the commit fail if another transaction writes the key. Use it to prevent write skew. */
  lock(key: Text): void {
    const bytes = bytesOf(key)
    if (!this.#writes.has(nameOf(bytes))) this.#write(bytes, Action.LOCK, EMPTY)
  }

  /** Returns a copy of the buffered writes, in order of each key's first write. */
  mutations(): Mutation[] {
    return deepCopy(this.bufferedWrites())
  }

  /** Like `mutations`, but without the cost of a copy. @internal */
  bufferedWrites(): Mutation[] {
    return [...this.#writes.values()]
  }

  /**
   * Throws `Conflict` if the snapshot has a key that this transaction has inserted and then
   * deleted. The commit sends only the delete, which would destroy that row. A row that is written
   * after the snapshot conflicts with the delete.
   * @internal
   */
  async checkWithdrawnInserts(): Promise<void> {
    const keys = [...this.#inserted]
      .map((name) => this.#writes.get(name) as Mutation)
      .filter(({ action }) => action === Action.DELETE)
      .map(({ key }) => key)
    for (let i = 0; i < keys.length; i += MAX_GET_KEYS) {
      const rows = await this.#namespace.getMany(keys.slice(i, i + MAX_GET_KEYS), {
        at: this.#startTs,
      })
      if (rows.length > 0) throw new Conflict('exists', 'the key to insert already exists')
    }
  }

  #write(key: Text, action: Action, value: Bytes): void {
    const bytes = bytesOf(key)
    const name = nameOf(bytes)
    const effective = action === Action.PUT && this.#inserted.has(name) ? Action.INSERT : action
    this.#writes.set(name, {
      namespace: this.#namespace.name,
      key: bytes,
      action: effective,
      value,
    })
  }

  /** Returns undefined if the transaction has not written the key. */
  #bufferedWrite(key: Bytes): { readonly row: Row | undefined } | undefined {
    const mutation = this.#writes.get(nameOf(key))
    if (mutation === undefined || mutation.action === Action.LOCK) return undefined
    return { row: rowsOf(mutation)[0] }
  }

  #bufferedWritesIn(options: ScanOptions): Mutation[] {
    const { startKey, endKey } = rangeOf(options)
    return [...this.#writes.values()].filter(
      ({ key, action }) =>
        action !== Action.LOCK &&
        compareBytes(key, startKey) >= 0 &&
        (endKey.length === 0 || compareBytes(key, endKey) < 0),
    )
  }
}

/**
 * Returns copies, so that a reader who changes a row does not change what the transaction commits.
 */
const rowsOf = ({ key, action, value }: Mutation): readonly Row[] =>
  action === Action.DELETE
    ? []
    : [{ key: copyBytes(key), value: copyBytes(value), version: NO_VERSION, expiresMs: 0n }]

/** A lossless string form of a key, for use in maps. */
const nameOf = (key: Bytes): string => Buffer.from(key).toString('latin1')

const { fullName: SERVICE, methods: METHODS } = TxnDefinition

/**
 * The options of `transact`, including how many times it attempts a transaction that conflicts with
 * others.
 */
export interface TransactOptions extends CallOptions {
  /** The maximum number of attempts. Default: 10. */
  readonly tries?: number
}

/** `version` is the commit timestamp, or the start timestamp of a read-only transaction. */
export interface TransactResult<T> {
  readonly value: T
  readonly version: bigint
}

const DEFAULT_MAX_ATTEMPTS = 10
const BACKOFF_MS = 5
const MAX_BACKOFF_MS = 500
/** Added to twice the duration of the last `run`, for the time that a retry reserves its keys. */
const HOLD_MARGIN_MS = 1000
const RELEASE_TIMEOUT_MS = 500

/**
 * `run` is called again after each conflict, so it must have no side effects outside the
 * transaction. If it throws, nothing is written. Throws `Conflict` after the last attempt, and
 * `Undetermined`, without retrying, if the commit response was lost.
 */
export async function transact<T>(
  calls: Calls,
  open: (name: string) => Namespace,
  run: (transaction: Transaction) => Promise<T>,
  { tries = DEFAULT_MAX_ATTEMPTS, ...options }: TransactOptions = {},
): Promise<TransactResult<T>> {
  const { clock } = calls
  const { start: firstStart } = await calls.read(SERVICE, METHODS.begin, {}, options)
  let start = firstStart
  let reserved: readonly TxnKey[] = []
  for (let attempt = 1; ; attempt++) {
    const transaction = new Transaction(start, open)
    const startedMs = clock.nowMs()
    let holdMs: number
    let response: CommitResponse | undefined
    try {
      const value = await run(transaction)
      await transaction.checkWithdrawnInserts()
      holdMs = Math.ceil(2 * (clock.nowMs() - startedMs)) + HOLD_MARGIN_MS
      const mutations = transaction.bufferedWrites()
      if (mutations.length === 0) return { value, version: start }
      const request = { start, mutations, firstStart: attempt > 1 ? firstStart : undefined }
      response = await calls.write(SERVICE, METHODS.commit, request, options).catch(abortIfTooOld)
      if (response.committed) return { value, version: response.version }
    } finally {
      const unused = response?.committed ? withoutWritten(reserved, transaction) : reserved
      await release(calls, firstStart, unused, options)
    }
    const { reason, text, again } = response.aborted as Aborted
    if (!again || attempt >= tries) throw new Conflict(reason, text)
    // The server's queue orders conflicts. Only other failures need a pause.
    if (reason === 'failed') {
      const pauseMs = backoffMs(BACKOFF_MS, MAX_BACKOFF_MS, attempt) * clock.random()
      await sleep(clock, pauseMs)
    }
    reserved = transaction.bufferedWrites().map(({ namespace, key }) => ({ namespace, key }))
    const retry = { firstStart, keys: [...reserved], holdMs }
    start = (await calls.read(SERVICE, METHODS.retry, retry, options)).start
  }
}

/**
 * A server cannot tell whether a very old transaction has committed, because its records may be
 * gone. This client can: it gets `too-old`, and not `Undetermined`, only if none of its requests
 * has gone unanswered.
 */
function abortIfTooOld(error: unknown): CommitResponse {
  if (!(error instanceof FlareError) || error.reason !== 'too-old') throw error
  const aborted = { reason: 'failed', text: error.message, key: EMPTY, again: true }
  return { committed: false, version: 0n, aborted }
}

function withoutWritten(keys: readonly TxnKey[], transaction: Transaction): readonly TxnKey[] {
  if (keys.length === 0) return keys
  const idOf = ({ namespace, key }: TxnKey): string => `${namespace} ${nameOf(key)}`
  const written = new Set(transaction.bufferedWrites().map(idOf))
  return keys.filter((key) => !written.has(idOf(key)))
}

/** Ignores errors, because reservations expire anyway. */
async function release(
  calls: Calls,
  firstStart: bigint,
  keys: readonly TxnKey[],
  options: CallOptions,
): Promise<void> {
  if (keys.length === 0) return
  const request = { firstStart, keys: [...keys] }
  const brief = { ...options, timeoutMs: RELEASE_TIMEOUT_MS }
  await calls.read(SERVICE, METHODS.release, request, brief).catch(() => {})
}
