/** A host of one actor, with a real row cache. A test supplies the actor's code. */

import assert from 'node:assert/strict'
import type { Bytes, KeyText } from '../../../src/base/bytes.ts'
import type { Authorizer } from '../../../src/core/durable/end-users.ts'
import type { KeptHistory } from '../../../src/core/durable/history.ts'
import type { HistoryEntry, RunEntry } from '../../../src/core/durable/history-entry.ts'
import { actorRow } from '../../../src/core/durable/keys.ts'
import { DURABLE_LIMITS, type DurableLimits } from '../../../src/core/durable/limits.ts'
import {
  type ActorRecord,
  historyRecord,
  NEW_RECORD,
  type Task,
  taskRecord,
} from '../../../src/core/durable/record.ts'
import { RowCache } from '../../../src/core/durable/row-cache.ts'
import type {
  Environment,
  Invocation,
  InvocationResult,
  Observed,
} from '../../../src/core/durable/run.ts'
import { NEW_TASK } from '../../../src/core/durable/tasks.ts'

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
  formerLife: { lastSequence, overflowTo: 0, lastEvent: 0 },
})

const emptyCache = () => Object.assign(new RowCache(), { actor: ROW })

export class TestHost implements Environment, Authorizer {
  nowMs = NOW
  promiseMs = 0
  openedMs = 0
  limits: DurableLimits
  hasBudget = true
  recoveredMs: number | undefined
  trace: string | undefined
  history: KeptHistory | undefined
  rows = emptyCache()
  /** The rows as they would be committed. */
  readonly stored = new Map<KeyText, Bytes>()
  readonly ttlsMs = new Map<KeyText, number | undefined>()
  readonly invoked: Invocation[] = []
  readonly observed: Observed['type'][] = []
  readonly settled: string[] = []
  announced = 0

  code: Environment['invoke'] = (_, record) => returned(record)
  claim: Environment['claim'] = () => 'claimed'
  onWorkerLost: Environment['onWorkerLost'] = () => {}
  runStateOf: Environment['runStateOf'] = () => undefined
  codeAgeMs = () => Infinity
  checkAudience = () => true
  iamVersion: Environment['iamVersion'] = () => undefined
  retryDelayMs: Environment['retryDelayMs'] = (_, made) => (made < 3 ? 100 * made : undefined)
  nextDueMs: Environment['nextDueMs'] = ({ dueMs, repeat }) => dueMs + Number(repeat)
  authorize: Authorizer['authorize'] = () => ({ type: 'decided', denial: undefined, reads: [] })
  checkTime: Authorizer['checkTime'] = () => undefined
  checksumOf: Authorizer['checksumOf'] = ({ handler, input }) => `${handler} ${input}`
  mayStore: Environment['mayStore'] = () => true

  constructor(limits: Partial<DurableLimits> = {}) {
    this.limits = { ...DURABLE_LIMITS, ...limits }
    this.loadRows()
  }

  /** Every read misses from now on. */
  forgetRows(): void {
    this.rows = emptyCache()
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
  entries = (): HistoryEntry[] =>
    this.valuesOf('l').map((value) => JSON.parse(historyRecord.decode(value)))

  hasClusterVersion = (): boolean => true
  historyOf = () => this.history
  effectNameOf = (_: string, handler: string): string => `effect of ${handler}`
  mark(): void {}
  onWaits(): void {}

  write = (row: KeyText, value: Bytes | undefined, ttlMs?: number): void => {
    if (value === undefined) this.stored.delete(row)
    else this.stored.set(row, value)
    this.ttlsMs.set(row, ttlMs)
  }

  describe({ source, handler }: Invocation): RunEntry {
    return { type: 'run', atMs: this.nowMs, durationMs: 0, source, handler, from: {}, actions: [] }
  }

  announce(): void {
    this.announced++
  }

  invoke(invocation: Invocation, record: ActorRecord): InvocationResult {
    this.invoked.push(invocation)
    return this.code(invocation, record)
  }

  settle(outcome: 'kept' | 'deleted' | 'undone'): void {
    this.settled.push(outcome)
    if (outcome === 'undone') this.rows.rollback()
    else this.keepRows()
  }

  keepRows(): void {
    this.rows.commit(this.write)
  }

  observe(_: Invocation, outcome: Observed): void {
    this.observed.push(outcome.type)
  }
}

/** Like `deepEqual`, for the members that `expected` has. */
export function assertHas<T extends object>(actual: T | undefined, expected: Partial<T>): void {
  assert.ok(actual)
  const members = Object.keys(expected).map((name) => [name, Reflect.get(actual, name)])
  assert.deepEqual(Object.fromEntries(members), expected)
}
