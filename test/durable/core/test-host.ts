/**
 * A host of one actor, with a real transactor, batch and row cache. A test supplies the actor's
 * code.
 */

import assert from 'node:assert/strict'
import type { Bytes, KeyText } from '../../../src/base/bytes.ts'
import { applyDelivery } from '../../../src/durable/core/apply.ts'
import { Batch } from '../../../src/durable/core/batch.ts'
import { leased } from '../../../src/durable/core/effects.ts'
import { GcWatermarks } from '../../../src/durable/core/gc-watermarks.ts'
import type {
  HistoryEntry,
  KeptHistory,
  RunEntry,
} from '../../../src/durable/core/history-entry.ts'
import type {
  HandlerRun,
  Invocation,
  InvocationResult,
  Observed,
} from '../../../src/durable/core/invocation.ts'
import { actorRow, cursorRow } from '../../../src/durable/core/keys.ts'
import { DURABLE_LIMITS, type DurableLimits } from '../../../src/durable/core/limits.ts'
import { type Delivery, enqueue } from '../../../src/durable/core/outbox.ts'
import {
  type ActorRecord,
  historyRecord,
  NEW_RECORD,
  numberRecord,
  overflowRecord,
  type Send,
  type Task,
  taskRecord,
} from '../../../src/durable/core/record.ts'
import { traitsOf } from '../../../src/durable/core/roles.ts'
import { type Misses, RowCache } from '../../../src/durable/core/row-cache.ts'
import { NEW_TASK } from '../../../src/durable/core/tasks.ts'
import type {
  ActorHost,
  ActorTransaction,
  AttemptTracker,
  HandlerRunner,
  KindSettings,
  Reserve,
  SubscriptionHooks,
  TransactedActor,
  UserBudgets,
} from '../../../src/durable/core/transaction.ts'
import { Transactor } from '../../../src/durable/core/transactor.ts'

export const ACTOR = { kind: 'a', key: 'k' }
export const OTHER = { kind: 'b', key: 'k' }
export const ROW = actorRow(ACTOR)
export const NOW = 1_000_000
export const LIVE: ActorRecord = { ...NEW_RECORD, state: '{}', stateVersion: 1 }
export const THREW = { type: 'threw', name: 'Error', message: 'failed' } as const

type Returned = Extract<InvocationResult, { type: 'returned' }>

export const returned = (record: ActorRecord, more: Partial<Returned> = {}): Returned => ({
  type: 'returned',
  reply: '',
  record: { ...record, state: '{}', stateVersion: 1 },
  sends: [],
  events: [],
  broadcasts: [],
  effects: [],
  ...more,
})

export const taskOf = (id: number, more: Partial<Task> = {}): Task => ({
  ...NEW_TASK,
  id,
  type: 'effect',
  handler: 'done',
  createdMs: NOW,
  dueMs: NOW,
  trace: undefined,
  ...more,
})

/** The record after a deletion at which the last number was this one. */
export const deletedAt = (record: ActorRecord, lastSequence: number): ActorRecord => ({
  ...record,
  previousGeneration: { lastSequence, overflowTo: 0, lastEvent: 0 },
})

/** Returns the record after it has sent these messages at `nowMs`. */
export const enqueued = (record: ActorRecord, sends: readonly Send[], nowMs: number): ActorRecord =>
  Object.assign(new TestHost(), { nowMs }).after(record, enqueue, sends)

export const reserved: Reserve = (tx, _, task) => ({
  type: 'reserved',
  task: leased(task, tx.host),
})

/**
 * One object plays the host, all its services and the loaded actor, so a test can replace any hook
 * by assignment.
 */
export class TestHost implements ActorHost, TransactedActor {
  readonly kinds: KindSettings = this
  readonly handlers: HandlerRunner = this
  readonly usage: UserBudgets = this
  readonly subscriptions: SubscriptionHooks = this
  readonly attempts: AttemptTracker = {
    reserve: (...args) => this.reserve(...args),
    onInterrupted() {},
  }
  readonly hasClusterVersion = () => true
  readonly row = ROW
  record = LIVE
  state: TransactedActor['state']
  /** The rows that the latest work item has missed. */
  misses: Misses | undefined
  nowMs = NOW
  gc = new GcWatermarks()
  openedMs = 0
  limits: DurableLimits
  hasBudget = true
  recoveredMs: number | undefined
  trace: string | undefined
  history: KeptHistory | undefined
  rows = new RowCache()
  /** The rows as they would be committed. */
  readonly stored = new Map<KeyText, Bytes>()
  readonly ttlsMs = new Map<KeyText, number | undefined>()
  readonly invoked: Invocation[] = []
  readonly observed: Observed['type'][] = []
  lastError = ''
  /** The parsed state, to which each handler appends its input. */
  inputs: string[] = []
  announced = 0
  #uncommitted = 0

  code: (invocation: Invocation, record: ActorRecord) => InvocationResult = (_, record) =>
    returned(record)
  reserve = reserved
  runStateOf = () => ({})
  traitsOf = () => traitsOf(undefined)
  codeAgeMs = () => Infinity
  checkBeforeChange: SubscriptionHooks['checkBeforeChange'] = () => {}
  iamVersion: KindSettings['iamVersion'] = () => undefined
  retryDelayMs: KindSettings['retryDelayMs'] = (_, made) => (made < 3 ? 100 * made : undefined)
  nextDueMs: KindSettings['nextDueMs'] = ({ dueMs, repeat }) => dueMs + Number(repeat)
  authorize: HandlerRunner['authorize'] = () => ({ denial: undefined, reads: [] })
  checkTime: UserBudgets['checkTime'] = () => undefined
  checksumOf: ActorHost['checksumOf'] = ({ handler, input }) => `${handler} ${input}`
  store: UserBudgets['store'] = () => true

  constructor(limits: Partial<DurableLimits> = {}) {
    this.limits = { ...DURABLE_LIMITS, ...limits }
    this.loadRows()
  }

  get usedRows(): RowCache {
    return this.rows
  }

  /** Runs a work item and commits its batch. Returns undefined if the work item has missed rows. */
  work<T>(run: (actor: Transactor) => T): T | undefined {
    const batch = new Batch('')
    let result: T | undefined
    this.misses = Transactor.run<TransactedActor>(
      this,
      { actor: this, rerun: undefined },
      batch,
      (actor) => {
        result = run(actor)
      },
    )
    // Otherwise `finish` would add a wake-up time to the record, which tests compare by identity.
    batch.changed.clear()
    for (const [row, value] of batch.finish(this.nowMs, this.limits))
      if (row.startsWith(ROW)) this.write(row, value, batch.ttlsMs.get(row))
    this.rows.endBatch(true)
    batch.end(true)
    return result
  }

  /** Runs `change` as a work item of one transaction. Returns undefined if it has missed rows. */
  transact<Args extends unknown[], T>(
    change: (tx: ActorTransaction, ...args: Args) => T,
    ...args: Args
  ): T | undefined {
    return this.work((actor) => actor.transact((tx) => change(tx, ...args)))
  }

  /** Returns what one transaction makes of `record`. */
  after<Args extends unknown[]>(
    record: ActorRecord,
    change: (tx: ActorTransaction, ...args: Args) => unknown,
    ...args: Args
  ): ActorRecord {
    this.record = record
    this.transact(change, ...args)
    return this.record
  }

  /**
   * Applies a delivery whose sender has this cursor, and returns the cursor that is stored
   * afterwards.
   */
  receive(delivery: Delivery, cursor = 0): number {
    const row = cursorRow(ROW, delivery.from)
    this.transact((tx) => tx.rows.set(row, numberRecord.encode(cursor)))
    const applied = this.work((actor) => applyDelivery(actor, delivery))
    const stored = numberRecord.decode(this.stored.get(row) ?? assert.fail('the cursor is gone'))
    if (this.misses === undefined) assert.equal(applied, stored)
    return stored
  }

  /** Ends the transaction as if it had read a row that is not loaded. */
  miss = (tx: ActorTransaction): never => {
    tx.readTogether(() => this.rows.addMisses({ rows: new Set(['unloaded']), scans: [] }))
    assert.fail('a miss ends its transaction')
  }

  /** Every read misses from now on. */
  forgetRows(): void {
    this.rows = new RowCache()
  }

  loadRows(): void {
    this.forgetRows()
    for (const [row, value] of this.stored) this.rows.load(row, value)
    this.rows.markComplete({ from: '', to: '\xff' })
  }

  /** The stored values whose keys have this letter after the actor's, in order. */
  valuesOf(tag: string): Bytes[] {
    assert.deepEqual([...this.rows.changes()], [], 'changes were neither kept nor undone')
    const rows = [...this.stored.keys()].filter((row) => row.startsWith(`${ROW}\0${tag}`))
    return rows.sort().flatMap((row) => this.stored.get(row) ?? [])
  }

  tasks = (): Task[] => this.valuesOf('t').map(taskRecord.decode)
  deadLetters = (): Task[] => this.valuesOf('d').map(taskRecord.decode)
  overflows = () => this.valuesOf('o').map(overflowRecord.decode)
  entries = (): HistoryEntry[] =>
    this.valuesOf('l').map((value) => JSON.parse(historyRecord.decode(value)))

  historyOf = () => this.history
  effectNameOf = (_: string, handler: string): string => `effect of ${handler}`
  mark(): void {}
  onWait(): void {}
  hasTime = () => this.hasBudget

  write = (row: KeyText, value: Bytes | undefined, ttlMs?: number): void => {
    if (value === undefined) this.stored.delete(row)
    else this.stored.set(row, value)
    this.ttlsMs.set(row, ttlMs)
  }

  describe(_: ActorTransaction, { source, handler }: Invocation): RunEntry {
    return { type: 'run', atMs: this.nowMs, durationMs: 0, source, handler, from: {}, actions: [] }
  }

  onChange(): void {
    this.announced++
  }

  invoke(tx: ActorTransaction, invocation: Invocation): HandlerRun {
    this.invoked.push(invocation)
    this.changeState(invocation.input)
    const result = tx.readTogether(() => this.code(invocation, tx.record))
    return result.type === 'missed' ? this.miss(tx) : { result, durationMs: 0, trace: this.trace }
  }

  /** Changes the parsed state in place, as a handler does. */
  changeState(input: string): void {
    this.inputs.push(input)
    this.#uncommitted++
    this.state ??= {
      bytes: 0,
      takeText: () => undefined,
      commit: () => {
        this.#uncommitted = 0
      },
      rollback: () => {
        this.inputs.length -= this.#uncommitted
        this.#uncommitted = 0
      },
    }
  }

  observe(_: Invocation, outcome: Observed): void {
    this.observed.push(outcome.type)
    if (outcome.type === 'threw') this.lastError = outcome.message
  }
}

/** Like `deepEqual`, for the members that `expected` has. */
export function assertHas<T extends object>(actual: T | undefined, expected: Partial<T>): void {
  assert.ok(actual)
  const members = Object.keys(expected).map((name) => [name, Reflect.get(actual, name)])
  assert.deepEqual(Object.fromEntries(members), expected)
}
