/**
 * Runs a region without an actor: a replica, its evaluator, encoded rows and encoded log entries.
 * Reads, timestamps and proposals stay pending until the test completes them.
 */

import assert from 'node:assert/strict'
import {
  decodeRegionEntry,
  encodeRegionEntry,
} from '../../../../src/actors/flaredb/region/log-entry.ts'
import { NamespaceKeys } from '../../../../src/actors/flaredb/rows/keyspace.ts'
import { readVersionRow, regionOp } from '../../../../src/actors/flaredb/rows/region.ts'
import { type Bytes, compareBytes, copyBytes, EMPTY } from '../../../../src/base/bytes.ts'
import { nodeName, peerId } from '../../../../src/base/ids.ts'
import { STRONG } from '../../../../src/core/flaredb/eventual/types.ts'
import type { ChangeBuffer } from '../../../../src/core/flaredb/region/change-buffer.ts'
import type { RegionEntry } from '../../../../src/core/flaredb/region/entry.ts'
import { needsTimestamp } from '../../../../src/core/flaredb/region/evaluate/task.ts'
import { VersionCacheBudget } from '../../../../src/core/flaredb/region/evaluate/version-cache.ts'
import { Evaluator, type EvaluatorEffect } from '../../../../src/core/flaredb/region/evaluator.ts'
import { MAX_FEED_ROWS } from '../../../../src/core/flaredb/region/limits.ts'
import { beginChanges } from '../../../../src/core/flaredb/region/read/changes.ts'
import {
  beginRead,
  type PageReader,
  scanLocks,
} from '../../../../src/core/flaredb/region/read/readers.ts'
import { RegionReplica } from '../../../../src/core/flaredb/region/replica.ts'
import type { ReplicaMeta } from '../../../../src/core/flaredb/region/replica-state.ts'
import type { VersionRow, VersionSpan } from '../../../../src/core/flaredb/region/rows.ts'
import { NO_TS, physicalMs } from '../../../../src/core/flaredb/region/timestamps.ts'
import {
  type ChangesRequest,
  type CommandResult,
  type LockWait,
  namespaceId,
  type QueryResult,
  type RegionCommand,
  type RegionDescriptor,
  type RegionError,
  type RegionQuery,
  regionId,
  type Timestamp,
} from '../../../../src/core/flaredb/region/types.ts'
import type { KeyRange, Row } from '../../../../src/storage/store.ts'

export type Outcome =
  | { readonly type: 'result'; readonly result: CommandResult }
  | { readonly type: 'rejected'; readonly error: RegionError }
  | { readonly type: 'undetermined' }

interface Proposal {
  readonly taskId: number
  readonly data: Bytes
}

export const bytesOf = (text: string): Bytes => new TextEncoder().encode(text)
export const textOf = (bytes: Bytes): string => new TextDecoder().decode(bytes)

export function descriptorOf(change: Partial<RegionDescriptor> = {}): RegionDescriptor {
  const peer = { peer: peerId(1), store: nodeName('n1'), incarnation: 'a', role: 'voter' } as const
  return {
    id: regionId(7),
    namespace: namespaceId(3),
    from: EMPTY,
    to: EMPTY,
    epoch: { version: 1, confVer: 1 },
    peers: [peer],
    recoveredMs: undefined,
    ...change,
  }
}

export const metaOf = (descriptor: RegionDescriptor): ReplicaMeta => ({
  descriptor,
  announced: [],
  mode: STRONG,
  mergeTarget: undefined,
  mergedSource: undefined,
  conversionTs: undefined,
  watermarks: undefined,
  appliedIndex: 5,
  appliedTerm: 5,
  size: { rows: 0, bytes: 0 },
  driverEpoch: 0,
  safePoint: NO_TS,
  maxCommitTs: NO_TS,
  evictedSession: NO_TS,
})

/** The encoded rows of one namespace, in storage order. */
export class FakeDisk {
  readonly keys = new NamespaceKeys(namespaceId(3))
  #rows: Row[] = []

  write(entry: RegionEntry): void {
    if (entry.type !== 'data') return
    for (const write of entry.writes) {
      const op = regionOp(this.keys, write)
      const index = this.#rows.findIndex(([key]) => compareBytes(key, op.key) >= 0)
      const exists = index >= 0 && compareBytes((this.#rows[index] as Row)[0], op.key) === 0
      const row: Row[] = op.type === 'put' ? [[copyBytes(op.key), copyBytes(op.value)]] : []
      this.#rows.splice(index < 0 ? this.#rows.length : index, exists ? 1 : 0, ...row)
    }
  }

  page(span: VersionSpan): { readonly rows: readonly VersionRow[]; readonly more: boolean } {
    const found = this.range(this.keys.versionSpan(span))
    return { rows: found.slice(0, span.rows).map(readVersionRow), more: found.length > span.rows }
  }

  versions(): VersionRow[] {
    return this.range(this.keys.versions({ from: EMPTY, to: EMPTY })).map(readVersionRow)
  }

  read(key: Bytes): Bytes | undefined {
    return this.#rows.find(([name]) => compareBytes(name, key) === 0)?.[1]
  }

  range({ from, to, reverse }: KeyRange): Row[] {
    const found = this.#rows.filter(
      ([key]) => compareBytes(key, from) >= 0 && compareBytes(key, to) < 0,
    )
    return reverse === true ? found.reverse() : found
  }
}

/** Issues increasing timestamps, about ten per millisecond. */
export class FakeOracle {
  #next = 1000n << 16n

  next(): Timestamp {
    this.#next += 1n
    if (this.#next % 10n === 0n) this.advance(1)
    return this.#next as Timestamp
  }

  advance(ms: number): void {
    this.#next += BigInt(ms) << 16n
  }
}

export class RegionFixture {
  readonly oracle: FakeOracle
  readonly disk: FakeDisk
  readonly replica: RegionReplica
  evaluator: Evaluator
  readonly outcomes = new Map<number, Outcome>()
  /** The number of outcomes reported per task. */
  readonly outcomeCounts = new Map<number, number>()
  /** Proposed but not applied. */
  readonly proposals: Proposal[] = []
  readonly reads: Extract<EvaluatorEffect, { type: 'read' }>[] = []
  readonly pendingTimestamps: number[] = []
  /** For about 2000 keys. */
  readonly cacheBudget = new VersionCacheBudget(450_000)
  /** Set to simulate change feed subscribers. */
  changeBuffer: ChangeBuffer | undefined
  /** The number of completed disk reads. */
  readCount = 0
  #lastTaskId = 0
  #index = 5

  constructor(
    descriptor = descriptorOf(),
    disk = new FakeDisk(),
    oracle = new FakeOracle(),
    replica?: RegionReplica,
  ) {
    this.disk = disk
    this.oracle = oracle
    this.replica = replica ?? new RegionReplica(metaOf(descriptor), [], [])
    this.evaluator = new Evaluator(this.replica, this.oracle.next(), this.cacheBudget)
  }

  /** Runs a command to completion. */
  run(command: RegionCommand): Outcome {
    const taskId = this.submit(command)
    this.settle()
    const outcome = this.outcomes.get(taskId)
    assert.ok(outcome, 'every command has an outcome')
    return outcome
  }

  result(command: RegionCommand): CommandResult {
    const outcome = this.run(command)
    assert.equal(outcome.type, 'result', JSON.stringify(outcome, bigints))
    return (outcome as Extract<Outcome, { type: 'result' }>).result
  }

  submit(command: RegionCommand, ts = this.oracle.next(), wait?: LockWait): number {
    this.#lastTaskId += 1
    this.evaluator.submit(this.#lastTaskId, command, needsTimestamp(command) ? ts : undefined, wait)
    this.#collectEffects()
    return this.#lastTaskId
  }

  /** Completes the pending operation selected by `choice`. Returns false if there is none. */
  step(choice: number): boolean {
    const { reads, proposals, pendingTimestamps } = this
    const waiting = reads.length + pendingTimestamps.length + (proposals.length > 0 ? 1 : 0)
    if (waiting === 0) return false
    const index = choice % waiting
    if (index < reads.length) this.#page(index)
    else if (index < reads.length + pendingTimestamps.length) this.#deliverTimestamp()
    else this.applyNext()
    return true
  }

  settle(): void {
    while (this.step(0)) this.evaluator.checkInvariants()
  }

  applyNext(): void {
    const proposal = this.proposals.shift()
    if (proposal === undefined) return
    const entry = decodeRegionEntry(proposal.data)
    const outcome = this.apply(entry)
    this.evaluator.onApplied(proposal.taskId, outcome)
    this.#collectEffects()
  }

  /** Simulates Raft rejecting the next proposal. */
  dropNext(): void {
    const proposal = this.proposals.shift()
    if (proposal === undefined) return
    this.evaluator.onDropped(proposal.taskId, { reason: 'not-ready' })
    this.#collectEffects()
  }

  expireWaits(nowMs: number): void {
    this.evaluator.expireWaits(nowMs)
    this.#collectEffects()
  }

  freeze(): void {
    this.evaluator.freeze()
    this.#collectEffects()
  }

  apply(entry: RegionEntry): 'done' | 'epoch' | 'driver' {
    this.#index += 1
    const applied = this.replica.apply({ index: this.#index, term: 6 }, entry)
    if (applied.outcome === 'done') this.disk.write(entry)
    this.changeBuffer?.add(applied.writes)
    return applied.outcome
  }

  /** Simulates a leader change. The first `kept` proposals commit and the rest are lost. */
  changeLeader(kept: number): void {
    this.evaluator.close()
    this.#collectEffects()
    for (const { data } of this.proposals.slice(0, kept)) this.apply(decodeRegionEntry(data))
    this.proposals.length = 0
    this.reads.length = 0
    this.pendingTimestamps.length = 0
    this.evaluator = new Evaluator(this.replica, this.oracle.next(), this.cacheBudget)
  }

  read(query: RegionQuery): QueryResult {
    const { readTs: index, wait } = this.evaluator.beginRead(query)
    if (query.op === 'changes') return this.#changes(query, index, wait)
    while (wait && this.proposals.length > 0) this.applyNext()
    const { descriptor, locks } = this.replica
    if (query.op === 'locks') return scanLocks(locks, query, descriptor)
    const nowMs = physicalMs(index)
    const started = beginRead(query, descriptor, locks, { readTs: index, nowMs })
    if (started.type === 'result') return started.result
    return this.#readAll(started.reader)
  }

  /** Checks locks first and then waits for pending entries, as the actor does. */
  #changes(request: ChangesRequest, index: Timestamp, wait: boolean): QueryResult {
    const { descriptor, locks } = this.replica
    const started = beginChanges(request, index, {
      descriptor,
      locks,
      buffer: this.changeBuffer,
      maxRows: MAX_FEED_ROWS,
    })
    while (wait && this.proposals.length > 0) this.applyNext()
    return started.type === 'result' ? started.result : this.#readAll(started.reader)
  }

  #readAll(reader: PageReader): QueryResult {
    while (!reader.done) {
      for (const { readId, span } of reader.nextReads()) {
        const { rows, more } = this.disk.page(span)
        reader.onRead(readId, rows, more)
      }
    }
    return reader.result()
  }

  #page(index: number): void {
    const [effect] = this.reads.splice(index, 1)
    assert.ok(effect)
    this.readCount += 1
    const { rows, more } = this.disk.page(effect.span)
    this.evaluator.onRead(effect.readId, rows, more)
    this.#collectEffects()
  }

  #deliverTimestamp(): void {
    this.evaluator.onTimestamp(this.pendingTimestamps.shift() as number, this.oracle.next())
    this.#collectEffects()
  }

  #collectEffects(): void {
    for (const effect of this.evaluator.takeEffects()) {
      const isOutcome =
        effect.type === 'reply' || effect.type === 'reject' || effect.type === 'undetermined'
      if (isOutcome)
        this.outcomeCounts.set(effect.taskId, (this.outcomeCounts.get(effect.taskId) ?? 0) + 1)
      switch (effect.type) {
        case 'read':
          this.reads.push(effect)
          break
        case 'timestamp':
          this.pendingTimestamps.push(effect.taskId)
          break
        case 'propose':
          this.proposals.push({
            taskId: effect.taskId,
            data: encodeRegionEntry(effect.entry),
          })
          break
        case 'reply':
          this.outcomes.set(effect.taskId, { type: 'result', result: effect.result })
          break
        case 'reject':
          this.outcomes.set(effect.taskId, { type: 'rejected', error: effect.error })
          break
        case 'undetermined':
          this.outcomes.set(effect.taskId, { type: 'undetermined' })
      }
    }
  }
}

const bigints = (_: string, value: unknown): unknown =>
  typeof value === 'bigint' ? `${value}n` : value
