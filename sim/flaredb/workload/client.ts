/**
 * A FlareDB client that issues one operation at a time through the same router as the API servers.
 * It can crash in the middle of an operation, and then reconnects with a new router.
 */

import type { Outcome } from '../../../src/api/flaredb/router/outcome.ts'
import { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import { nodeName } from '../../../src/base/ids.ts'
import { hashText } from '../../engine/world/hash.ts'
import type { RandomStream } from '../../engine/world/random.ts'
import {
  type ClientHandle,
  type Connection,
  type FlareContext,
  RECONNECT_US,
} from './client-context.ts'
import { FaultyCaller } from './faulty-caller.ts'
import type { FlareCall } from './history.ts'
import { Reads } from './reads.ts'
import { sendStaleRequest } from './stale.ts'
import { Transactions } from './transactions.ts'
import { Writes } from './writes.ts'

const TIMEOUT_MS = 5000
const RETRIES = 3

export class FlareClient implements ClientHandle {
  readonly name: string
  readonly context: FlareContext
  readonly random: RandomStream
  readonly knownVersions = new Map<string, bigint>()
  readonly #writes: Writes
  readonly #reads = new Reads(this)
  readonly #txns = new Transactions(this)
  #connection: Connection | undefined
  #pending: FlareCall | undefined
  /** Resends the pending call on a new connection. */
  #retry: (() => void) | undefined
  #retries = 0
  /** Keys that the next call must read. */
  #nextRead: readonly string[] | undefined
  #sequence = 0
  #done = false

  constructor(context: FlareContext, random: RandomStream, number: number) {
    this.name = `c${number}`
    this.context = context
    this.random = random
    this.#writes = new Writes(this, number % 2 === 0)
  }

  get connection(): Connection | undefined {
    return this.#connection
  }

  get retries(): number {
    return this.#retries
  }

  /** True once the client has stopped and has no pending call. */
  get finished(): boolean {
    return this.#done && this.#pending === undefined
  }

  get pending(): FlareCall | undefined {
    return this.#pending
  }

  start(): void {
    this.scheduleNext(this.random.below(50_000))
  }

  /** Called when a node, or one of its shards, has died. */
  connectionLost(node: string, shard: number | undefined): void {
    const current = this.#connection
    if (current === undefined || current.node !== node) return
    if (shard !== undefined && current.number !== shard) return
    this.#onConnectionLost(current)
  }

  #onConnectionLost(connection: Connection): void {
    connection.external.kill()
    if (this.#connection !== connection) return
    this.#connection = undefined
    if (this.#pending === undefined) return
    if (this.#retry === undefined) this.#pending = undefined
    this.scheduleNext(RECONNECT_US)
  }

  scheduleNext(delayUs: number): void {
    const label = { node: this.name, kind: 'client' }
    this.context.scheduler.after(delayUs, label, () => this.#next())
  }

  #next(): void {
    if (this.#connect() === undefined || (this.context.isIdle() && this.#pending === undefined)) {
      this.scheduleNext(RECONNECT_US)
      return
    }
    if (this.#pending !== undefined) {
      this.#resend()
      return
    }
    if (!this.context.takeOperation()) {
      this.#done = true
      return
    }
    this.#runOperation(this.#connection as Connection)
  }

  #resend(): void {
    const retry = this.#retry
    if (retry === undefined) return
    if (this.#retries++ < RETRIES) retry()
    else this.end()
  }

  #connect(): Connection | undefined {
    if (this.#pending === undefined && this.random.below(25) === 0) this.#disconnect()
    if (this.#connection !== undefined) return this.#connection
    const target = this.context.connect(this.random)
    if (target === undefined) return undefined
    const nextDelayMs = (): number => this.context.mix.delayMs(this.random)
    const external = new FaultyCaller(
      target.shard.external,
      () => this.#onConnectionLost(connection),
      nextDelayMs,
      this.context.observeRequest,
    )
    const router = FlareRouter.create(external, {
      node: nodeName(target.node),
      timeoutMs: TIMEOUT_MS,
    })
    const connection: Connection = { ...target, external, router }
    this.#connection = connection
    return connection
  }

  #disconnect(): void {
    this.#connection?.external.kill()
    this.#connection = undefined
  }

  #runOperation(connection: Connection): void {
    const random = this.random
    const { keys, mix } = this.context
    if (random.below(20) === 0) connection.external.crashAfter(random.between(1, 10))
    const nextRead = this.#nextRead
    this.#nextRead = undefined
    if (nextRead !== undefined) {
      this.#reads.get(connection, nextRead, undefined)
      return
    }
    if (this.#txns.retry(connection)) return
    const allKeys = [...keys.registers, ...keys.accounts, ...keys.lists]
    switch (mix.pick(random)) {
      case 'put':
        this.#writes.write(random.pick(keys.registers), this.uniqueValue(), undefined)
        return
      case 'delete':
        this.#writes.write(random.pick(keys.registers), undefined, undefined)
        return
      case 'compare-and-set': {
        const key = random.pick(keys.registers)
        this.#writes.write(key, this.uniqueValue(), this.knownVersions.get(key) ?? 0n)
        return
      }
      case 'mismatch':
        // Waits for the locks of transfers, and then fails, because no key has this version.
        this.#writes.write(random.pick(keys.accounts), this.uniqueValue(), 1n)
        return
      case 'get':
        this.#reads.get(
          connection,
          random.subset(random.below(2) === 0 ? allKeys : keys.registers),
          undefined,
        )
        return
      case 'get-account':
        // The region chooses the timestamp of this read. A get of keys in several regions takes one from the oracle.
        this.#reads.get(connection, [random.pick(keys.accounts)], undefined)
        return
      case 'get-past':
        this.#reads.withTimestamp(connection, (readTs) =>
          this.#reads.get(connection, random.subset(allKeys), readTs),
        )
        return
      case 'scan':
        this.#reads.scan(connection, undefined)
        return
      case 'scan-past':
        this.#reads.withTimestamp(connection, (readTs) => this.#reads.scan(connection, readTs))
        return
      case 'sum':
        this.#reads.withTimestamp(connection, (readTs) =>
          this.#reads.get(connection, keys.accounts, readTs),
        )
        return
      case 'transfer':
        this.#txns.transfer(connection)
        return
      case 'append':
        this.#txns.append(connection)
        return
      case 'timestamps':
        this.#reads.timestamps(connection, random.between(1, 50), () => this.end())
        return
      case 'stale':
        sendStaleRequest(this, connection)
    }
  }

  uniqueValue(): string {
    return `${this.name}.${++this.#sequence}`
  }

  newCall(): Pick<FlareCall, 'client' | 'node' | 'invokeUs' | 'returnUs'> {
    const node = this.#connection?.node ?? ''
    return { client: this.name, node, invokeUs: this.context.scheduler.nowUs, returnUs: undefined }
  }

  begin(call: FlareCall): void {
    this.#pending = call
    this.#retry = undefined
    this.#retries = 0
    this.context.calls.push(call)
  }

  setRetry(send: () => void): void {
    this.#retry = send
  }

  readNext(keys: readonly string[]): void {
    this.#nextRead = keys
  }

  clearPending(): void {
    this.#pending = undefined
  }

  onResponse(result: Outcome<unknown>): void {
    const { scheduler } = this.context
    scheduler.note(this.name, 'answered', result.ok ? 1 : hashText(result.problem.reason))
    if (!result.ok && result.problem.reason === 'unavailable') this.#disconnect()
    this.end()
  }

  end(): void {
    const call = this.#pending
    if (call !== undefined) call.returnUs = this.context.scheduler.nowUs
    this.#pending = undefined
    this.#retry = undefined
    this.scheduleNext(
      this.#nextRead === undefined ? this.random.longTailed(0, this.context.thinkTimeUs * 16) : 0,
    )
  }
}
