/**
 * A Chainfire client that issues one operation at a time through the same router as the API
 * servers. If its node or shard dies, the pending call never returns and the client reconnects.
 */

import type { Chainfire, Outcome } from '../../../src/api/chainfire/router/chainfire.ts'
import type { WatchMemory } from '../../../src/api/chainfire/watch-sender.ts'
import { assert } from '../../../src/base/assert.ts'
import type {
  Command,
  CommandResult,
  Compare,
  KeyValue,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
  TxnResponse,
} from '../../../src/core/chainfire/kv/types.ts'
import { checkPut, checkTxn, isReadOnly } from '../../../src/core/chainfire/kv/validate.ts'
import { keyText } from '../../engine/checkers/timeline.ts'
import { hashText } from '../../engine/world/hash.ts'
import type { RandomStream } from '../../engine/world/random.ts'
import type { Scheduler } from '../../engine/world/scheduler.ts'
import { type Call, type History, headerOf } from './history.ts'
import { RandomRequests } from './random-requests.ts'
import { bytesOf, modIs, put, putOf, rangeOf, remove, txn, valueIs } from './requests.ts'

/** A client's connection to one shard of a node. */
export interface Connection {
  readonly node: string
  readonly shard: number
  readonly chainfire: Chainfire
  readonly watchMemory: WatchMemory
}

interface GrantedLease {
  readonly id: bigint
  readonly ttl: number
  readonly owner: string
}

/** State shared by all clients and watchers of a run. */
export interface WorkloadContext {
  readonly scheduler: Scheduler
  readonly history: History
  readonly keys: readonly string[]
  readonly mix: Mix
  /** Approximate think time between a response and the next call. */
  readonly thinkTimeUs: number
  /** Minimum size of written values. */
  readonly valueBytes: number
  readonly leaseTtlUs: readonly [low: number, high: number]
  /** Leases granted to any client. */
  readonly leases: GrantedLease[]
  /** The highest revision that any client has seen. */
  seenRevision: number
  /** Returns undefined if no node is running. */
  connect(random: RandomStream): Connection | undefined
  /** Consumes one operation from the run's budget. Returns false once the workload is over. */
  takeOperation(): boolean
  /** Whether the workload is paused. */
  isIdle(): boolean
  /** Requests a microtask drain after the current event. */
  requestDrain(): void
}

/** etcd's limit for the operations of one transaction. */
const MAX_OPS = 128
/** Every client tries to grant it, and none revokes it. */
const PERMANENT_LEASE = 2n
const RECONNECT_US = 150_000

export class Client {
  readonly name: string
  readonly #context: WorkloadContext
  readonly #random: RandomStream
  readonly #number: number
  readonly #known = new Map<string, KeyValue>()
  #connection: Connection | undefined
  #pending: Call | undefined
  #sequence = 0
  #done = false

  constructor(context: WorkloadContext, random: RandomStream, number: number) {
    this.name = `c${number}`
    this.#number = number
    this.#context = context
    this.#random = random
  }

  /** True once the client has stopped and has no pending call. */
  get finished(): boolean {
    return this.#done && this.#pending === undefined
  }

  get pending(): Call | undefined {
    return this.#pending
  }

  start(): void {
    this.#schedule(this.#random.below(50_000))
  }

  /** Called when a node, or one of its shards, has died. */
  connectionLost(node: string, shard: number | undefined): void {
    const current = this.#connection
    if (current === undefined || current.node !== node) return
    if (shard !== undefined && current.shard !== shard) return
    this.#connection = undefined
    if (this.#pending === undefined) return
    this.#pending = undefined
    this.#schedule(RECONNECT_US)
  }

  #schedule(delayUs: number): void {
    const label = { node: this.name, kind: 'client' }
    this.#context.scheduler.after(delayUs, label, () => this.#next())
  }

  #next(): void {
    if (this.#context.isIdle()) {
      this.#schedule(RECONNECT_US)
      return
    }
    if (this.#random.below(40) === 0) this.#connection = undefined
    this.#connection ??= this.#context.connect(this.#random)
    if (this.#connection === undefined) {
      this.#schedule(RECONNECT_US)
      return
    }
    if (!this.#context.takeOperation()) {
      this.#done = true
      return
    }
    this.#context.requestDrain()
    this.#call(this.#context.mix.pick(this.#random), this.#connection)
  }

  #call(operation: Operation, connection: Connection): void {
    const key = this.#random.pick(this.#context.keys)
    const request = this.#readRequest(operation, key)
    if (request) this.#range(connection, request)
    else if (operation === 'keep-alive' || operation === 'time-to-live' || operation === 'leases')
      this.#lease(operation, connection)
    else if (operation === 'read-only-txn') this.#readOnlyTxn(connection, key)
    else this.#write(connection, this.#command(operation, key))
  }

  #readRequest(operation: Operation, key: string): RangeRequest | undefined {
    const random = this.#random
    if (operation === 'get') return rangeOf(key)
    if (operation === 'get-serializable') return rangeOf(key, '', { serializable: true })
    if (operation === 'get-range')
      return rangeOf(key, '\0', { limit: random.below(4), keysOnly: random.below(4) === 0 })
    if (operation === 'any-range')
      return { ...this.#requests().range(), serializable: random.below(4) === 0 }
    if (operation !== 'get-past') return undefined
    const revision = Math.max(1, this.#context.seenRevision - random.below(60))
    return rangeOf(key, '\0', { revision, serializable: random.below(2) === 0 })
  }

  #command(operation: Operation, key: string): Command {
    const random = this.#random
    const value = `${this.name}.${++this.#sequence}`.padEnd(this.#context.valueBytes, ' and so on')
    const lease = this.#pickLease()
    switch (operation) {
      case 'delete':
        return remove(key, '', random.below(2) === 0)
      case 'delete-range':
        return remove(key, '\0', random.below(2) === 0)
      case 'any-delete':
        return { op: 'delete-range', request: this.#requests().deleteRange() }
      case 'any-put':
        return { op: 'put', request: this.#valid((requests) => requests.put(), asTxn) }
      case 'any-txn': {
        const request = this.#valid(
          (requests) => requests.txn(false),
          (each) => each,
        )
        const guards =
          lease && random.below(4) === 0
            ? [{ id: lease.id, owner: this.#guessOwner(lease) }]
            : undefined
        return { op: 'txn', request, guards }
      }
      case 'guarded-revoke':
        return this.#requests().guardedRevoke(lease?.id ?? 1n, this.#guessOwner(lease))
      case 'permanent-grant':
        return { op: 'lease-grant', id: PERMANENT_LEASE, ttl: 86_400 }
      case 'wide-txn':
        return this.#wideTxn(key, value, lease?.id ?? 0n)
      case 'compare-and-set':
        return this.#compareAndSet(key, value)
      case 'multi-put':
        return txn(
          [],
          random
            .subset(this.#context.keys)
            .map((each) => ({ op: 'put', request: putOf(each, value) })),
        )
      case 'lease-grant':
        return {
          op: 'lease-grant',
          owner: this.name,
          id: this.#newLease(),
          ttl: this.#leaseTtl(),
        }
      case 'lease-attach':
        return put(key, value, { lease: lease?.id ?? 0n })
      case 'lease-revoke':
        return { op: 'lease-revoke', id: lease?.id ?? 1n, term: 0, grantIndex: 0 }
      case 'compact':
        return {
          op: 'compact',
          revision: Math.max(1, this.#context.seenRevision - random.between(-3, 80)),
        }
      default:
        return put(key, value, { prevKv: random.below(4) === 0 })
    }
  }

  /**
   * Builds a compare-and-set against the value that this client saw last, which may be outdated.
   */
  #compareAndSet(key: string, value: string): Command {
    const lastSeen = this.#known.get(key)
    const compare =
      lastSeen === undefined
        ? modIs(key, 0)
        : this.#random.below(2) === 0
          ? modIs(key, lastSeen.modRevision)
          : valueIs(key, keyText(lastSeen.value))
    return txn(
      [compare],
      [{ op: 'put', request: putOf(key, value) }],
      [{ op: 'range', request: rangeOf(key) }],
    )
  }

  /** Compares a range, then attaches many keys to a lease or deletes them, and reads in between. */
  #wideTxn(key: string, value: string, lease: bigint): Command {
    const compare: Compare = {
      ...modIs(key, this.#context.seenRevision),
      rangeEnd: bytesOf('\0'),
      result: 'less',
    }
    const read: RequestOp = { op: 'range', request: rangeOf('\0', '\0') }
    const puts = this.#random
      .subset(this.#context.keys)
      .map(
        (each): RequestOp => ({ op: 'put', request: putOf(each, value, { lease, prevKv: true }) }),
      )
    const request = { key: compare.key, rangeEnd: compare.rangeEnd, prevKv: true }
    return txn([compare], [read, ...puts, read], [read, { op: 'delete-range', request }, read])
  }

  #leaseTtl(): number {
    const [lowUs, highUs] = this.#context.leaseTtlUs
    return this.#random.between(lowUs / 1_000_000, highUs / 1_000_000)
  }

  #requests(): RandomRequests {
    const { keys, seenRevision, valueBytes } = this.#context
    return new RandomRequests(this.#random, {
      keys,
      pairs: this.#known,
      revision: seenRevision,
      lease: this.#random.pick([this.#pickLease()?.id ?? 1n, PERMANENT_LEASE]),
      uniqueValue: () => `${this.name}.${++this.#sequence}`.padEnd(valueBytes, ' and so on'),
    })
  }

  /** Generates requests until one passes the API server's validation, whose decisions are checked too. */
  #valid<T>(generate: (requests: RandomRequests) => T, toTxn: (request: T) => TxnRequest): T {
    const { history, scheduler } = this.#context
    for (;;) {
      const generated = generate(this.#requests())
      const request = toTxn(generated)
      const maxOps = this.#random.pick([3, 5, MAX_OPS, MAX_OPS])
      const validate = (request: TxnRequest) => {
        const error = checkTxn(request, maxOps)
        history.validations.push({ request, maxOps, error, atUs: scheduler.nowUs })
        return error
      }
      validate({ compare: [], success: [{ op: 'txn', request }], failure: [] })
      if (validate(request) === undefined) return generated
    }
  }

  #guessOwner(lease: GrantedLease | undefined): string {
    return lease === undefined || this.#random.below(4) === 0 ? this.name : lease.owner
  }

  #newLease(): bigint {
    return BigInt(this.#number * 1_000_000 + ++this.#sequence)
  }

  #pickLease(): GrantedLease | undefined {
    const { leases } = this.#context
    return leases.length === 0 ? undefined : this.#random.pick(leases.slice(-6))
  }

  #range(connection: Connection, request: RangeRequest): void {
    const call: Call = { type: 'range', request, outcome: undefined, ...this.#newCall(connection) }
    this.#track(call, connection.chainfire.range(request))
  }

  /** Sends only commands that would pass the API server's validation. */
  #write(connection: Connection, command: Command): void {
    if (command.op === 'put')
      assert(checkPut(command.request) === undefined, 'the generated put must be valid')
    if (command.op === 'txn')
      assert(
        checkTxn(command.request, MAX_OPS) === undefined,
        'the generated transaction must be valid',
      )
    const call: Call = { type: 'write', command, outcome: undefined, ...this.#newCall(connection) }
    this.#track(call, connection.chainfire.write(command))
  }

  /** Runs a read-only transaction. It is recorded and checked like any other transaction. */
  #readOnlyTxn(connection: Connection, key: string): void {
    const read = (each: string): RequestOp => ({ op: 'range', request: rangeOf(each) })
    const request: TxnRequest =
      this.#random.below(2) === 0
        ? this.#valid(
            (requests) => requests.txn(true),
            (each) => each,
          )
        : {
            compare: [modIs(key, this.#known.get(key)?.modRevision ?? 0)],
            success: this.#random.subset(this.#context.keys).map(read),
            failure: [{ op: 'range', request: rangeOf(key, '\0') }],
          }
    assert(isReadOnly(request), 'the generated transaction must be read-only')
    const command: Command = { op: 'txn', request }
    const call: Call = { type: 'write', command, outcome: undefined, ...this.#newCall(connection) }
    this.#track(call, connection.chainfire.readTxn(request).then(asWrite))
  }

  #lease(type: 'keep-alive' | 'time-to-live' | 'leases', connection: Connection): void {
    const { chainfire } = connection
    const lease = this.#pickLease()
    const id = lease?.id ?? 1n
    const call = { outcome: undefined, ...this.#newCall(connection) }
    if (type === 'keep-alive') {
      const owner = this.#random.below(2) === 0 ? undefined : this.#guessOwner(lease)
      this.#track({ type, id, owner, ...call }, chainfire.keepAlive(id, owner))
    } else if (type === 'time-to-live') {
      const keys = this.#random.below(4) > 0
      this.#track({ type, id, keys, ...call }, chainfire.timeToLive(id, keys))
    } else this.#track({ type, ...call }, chainfire.leases())
  }

  #newCall(connection: Connection): Pick<Call, 'client' | 'node' | 'invokeUs' | 'returnUs'> {
    const invokeUs = this.#context.scheduler.nowUs
    return { client: this.name, node: connection.node, invokeUs, returnUs: undefined }
  }

  #track(call: Call, response: Promise<Outcome<unknown>>): void {
    this.#pending = call
    this.#context.history.calls.push(call)
    response.then((outcome) => {
      if (this.#pending !== call) return
      this.#pending = undefined
      const { scheduler } = this.#context
      call.outcome = outcome as never
      call.returnUs = scheduler.nowUs
      scheduler.note(this.name, 'answered', digestOf(outcome))
      this.#onResponse(call)
      this.#schedule(this.#random.longTailed(0, this.#context.thinkTimeUs * 16))
    })
  }

  #onResponse(call: Call): void {
    const header = headerOf(call)
    if (header) this.#context.seenRevision = Math.max(this.#context.seenRevision, header.revision)
    const { outcome } = call
    if (outcome === undefined || !('value' in outcome)) {
      if (outcome && 'unavailable' in outcome) this.#connection = undefined
      return
    }
    if (call.type === 'range') {
      const { kvs } = outcome.value as { kvs: readonly KeyValue[] }
      for (const kv of kvs) this.#known.set(keyText(kv.key), kv)
    }
    if (call.type === 'write' && call.command.op === 'lease-grant') {
      const { id, ttl, owner = '' } = call.command
      if (id !== PERMANENT_LEASE) this.#context.leases.push({ id, ttl, owner })
    }
  }
}

function digestOf(outcome: Outcome<unknown>): number {
  if ('unavailable' in outcome) return hashText(outcome.unavailable)
  return outcome.header.revision * 2 + Number(outcome.ok)
}

const asTxn = (request: PutRequest): TxnRequest => ({
  compare: [],
  success: [{ op: 'put', request }],
  failure: [],
})

function asWrite(outcome: Outcome<TxnResponse>): Outcome<CommandResult> {
  return outcome.ok ? { ...outcome, value: { op: 'txn', response: outcome.value } } : outcome
}

/** Operation weights. Each seed disables a random subset of the operations. */
const OPERATIONS = {
  put: 30,
  get: 18,
  'get-serializable': 6,
  'get-range': 6,
  'get-past': 4,
  delete: 4,
  'delete-range': 1,
  'compare-and-set': 12,
  'multi-put': 6,
  'wide-txn': 4,
  'lease-grant': 3,
  'lease-attach': 6,
  'keep-alive': 6,
  'time-to-live': 2,
  'lease-revoke': 1,
  compact: 1,
  'read-only-txn': 5,
  'any-range': 10,
  'any-put': 4,
  'any-delete': 1,
  'any-txn': 10,
  'guarded-revoke': 1,
  'permanent-grant': 1,
  leases: 1,
} as const

type Operation = keyof typeof OPERATIONS

interface Mix {
  pick(random: RandomStream): Operation
}

/** Operations that no seed disables. */
const ALWAYS_ENABLED: readonly Operation[] = ['put', 'get']

export function generateMix(random: RandomStream): Mix {
  const table: Operation[] = []
  for (const [name, weight] of Object.entries(OPERATIONS) as [Operation, number][]) {
    const disabled = random.below(6) === 0 && !ALWAYS_ENABLED.includes(name)
    for (let i = 0; i < weight && !disabled; i++) table.push(name)
  }
  return { pick: (stream) => stream.pick(table) }
}
