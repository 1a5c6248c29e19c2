/**
 * One region without an actor: a replica, its leader's evaluator, rows as they lie on disk, a log whose entries
 * travel as bytes. What takes time waits until the test lets it happen.
 */

import assert from 'node:assert/strict'
import {
  decodeRegionEntry,
  encodeRegionEntry,
} from '../../../../src/actors/flaredb/region/log-entry.ts'
import { NamespaceKeys } from '../../../../src/actors/flaredb/rows/keyspace.ts'
import { readVersionRow, regionOp } from '../../../../src/actors/flaredb/rows/region.ts'
import { type Bytes, compareBytes, EMPTY } from '../../../../src/base/bytes.ts'
import { nodeName, peerId } from '../../../../src/base/ids.ts'
import { STRONG } from '../../../../src/core/flaredb/eventual/mode.ts'
import type { ReplicaMeta } from '../../../../src/core/flaredb/region/applied.ts'
import type { RegionEntry } from '../../../../src/core/flaredb/region/entry.ts'
import { type EvaluatorEffect, needsTimestamp } from '../../../../src/core/flaredb/region/evaluation.ts'
import { Evaluator } from '../../../../src/core/flaredb/region/evaluator.ts'
import { beginChanges } from '../../../../src/core/flaredb/region/feed/reader.ts'
import type { ChangeBuffer } from '../../../../src/core/flaredb/region/feed/ring.ts'
import type { ChangesRequest } from '../../../../src/core/flaredb/region/feed/types.ts'
import { scanLocks } from '../../../../src/core/flaredb/region/read/locks.ts'
import type { PageReader } from '../../../../src/core/flaredb/region/read/page-reader.ts'
import { beginRead } from '../../../../src/core/flaredb/region/read/readers.ts'
import { RegionReplica } from '../../../../src/core/flaredb/region/replica.ts'
import type { VersionRow, VersionSpan } from '../../../../src/core/flaredb/region/rows.ts'
import { NO_TS, physicalMs } from '../../../../src/core/flaredb/region/timestamps.ts'
import {
  namespaceId,
  type QueryResult,
  type RegionCommand,
  type RegionDescriptor,
  type RegionQuery,
  type RegionError,
  type CommandResult,
  regionId,
  type Timestamp,
} from '../../../../src/core/flaredb/region/types.ts'
import type { KeyRange, Row } from '../../../../src/storage/store.ts'

export type Outcome =
  | { readonly type: 'result'; readonly result: CommandResult }
  | { readonly type: 'refused'; readonly refusal: RegionError }
  | { readonly type: 'undetermined' }

interface Proposal {
  readonly ticket: number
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
    ...change,
  }
}

export const metaOf = (descriptor: RegionDescriptor): ReplicaMeta => ({
  descriptor,
  announced: [],
  mode: STRONG,
  sealedFor: undefined,
  absorbed: undefined,
  conversionTs: undefined,
  appliedIndex: 5,
  appliedTerm: 5,
  size: { rows: 0, bytes: 0 },
  driverEpoch: 0,
  safePoint: NO_TS,
  maxCommitTs: NO_TS,
  evictedSession: NO_TS,
})

/** Rows of all regions of a namespace, in the order of the disk. */
export class Disk {
  readonly keys = new NamespaceKeys(namespaceId(3))
  #rows: Row[] = []

  write(entry: RegionEntry): void {
    if (entry.type !== 'data') return
    for (const write of entry.writes) {
      const op = regionOp(this.keys, write)
      const at = this.#rows.findIndex(([key]) => compareBytes(key, op.key) >= 0)
      const there = at >= 0 && compareBytes((this.#rows[at] as Row)[0], op.key) === 0
      const row: Row[] = op.type === 'put' ? [[op.key.slice(), op.value.slice()]] : []
      this.#rows.splice(at < 0 ? this.#rows.length : at, there ? 1 : 0, ...row)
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

/** Gives each timestamp once, ten to a millisecond, and those one after the other. */
export class Oracle {
  #next = 1000n << 16n

  draw(): Timestamp {
    this.#next += 1n
    if (this.#next % 10n === 0n) this.pass(1)
    return this.#next as Timestamp
  }

  pass(ms: number): void {
    this.#next += BigInt(ms) << 16n
  }
}

export class RegionBed {
  readonly oracle: Oracle
  readonly disk: Disk
  readonly replica: RegionReplica
  evaluator: Evaluator
  readonly outcomes = new Map<number, Outcome>()
  /** Told of any one command. */
  readonly told = new Map<number, number>()
  /** In the log, not applied. */
  readonly proposals: Proposal[] = []
  readonly reads: Extract<EvaluatorEffect, { type: 'read' }>[] = []
  readonly stamps: number[] = []
  /** Of its latest changes, where somebody listens. */
  ring: ChangeBuffer | undefined
  /** Counted, to see which commands needed none. */
  readsMade = 0
  #ticket = 0
  #index = 5

  constructor(
    descriptor = descriptorOf(),
    disk = new Disk(),
    oracle = new Oracle(),
    replica?: RegionReplica,
  ) {
    this.disk = disk
    this.oracle = oracle
    this.replica = replica ?? new RegionReplica(metaOf(descriptor), [], [])
    this.evaluator = new Evaluator(this.replica, this.oracle.draw())
  }

  /** Everything at once: an answer or a refusal. */
  run(command: RegionCommand): Outcome {
    const ticket = this.submit(command)
    this.settle()
    const outcome = this.outcomes.get(ticket)
    assert.ok(outcome, 'every command comes to an end')
    return outcome
  }

  result(command: RegionCommand): CommandResult {
    const outcome = this.run(command)
    assert.equal(outcome.type, 'result', JSON.stringify(outcome, bigints))
    return (outcome as Extract<Outcome, { type: 'result' }>).result
  }

  submit(command: RegionCommand, stamp = this.oracle.draw()): number {
    this.#ticket += 1
    this.evaluator.submit(this.#ticket, command, needsTimestamp(command) ? stamp : undefined)
    this.#gather()
    return this.#ticket
  }

  /** One thing that waits, chosen by a number; false: nothing waits. */
  step(choice: number): boolean {
    const { reads, proposals, stamps } = this
    const waiting = reads.length + stamps.length + (proposals.length > 0 ? 1 : 0)
    if (waiting === 0) return false
    const at = choice % waiting
    if (at < reads.length) this.#page(at)
    else if (at < reads.length + stamps.length) this.#stamp()
    else this.applyNext()
    return true
  }

  settle(): void {
    while (this.step(0)) this.evaluator.audit()
  }

  applyNext(): void {
    const proposal = this.proposals.shift()
    if (proposal === undefined) return
    const entry = decodeRegionEntry(proposal.data)
    const outcome = this.apply(entry)
    this.evaluator.onApplied(proposal.ticket, outcome)
    this.#gather()
  }

  /** The log does not take it. */
  dropNext(): void {
    const proposal = this.proposals.shift()
    if (proposal === undefined) return
    this.evaluator.onDropped(proposal.ticket, { reason: 'not-ready' })
    this.#gather()
  }

  /** As `settle`, but nothing is applied. */
  freeze(): void {
    this.evaluator.freeze()
    this.#gather()
  }

  apply(entry: RegionEntry): 'done' | 'epoch' | 'driver' {
    this.#index += 1
    const applied = this.replica.apply({ index: this.#index, term: 6 }, entry)
    if (applied.outcome === 'done') this.disk.write(entry)
    this.ring?.add(applied.writes)
    return applied.outcome
  }

  /** A new leader: of what was proposed, so many entries are in its log, the rest is lost. */
  depose(kept: number): void {
    this.evaluator.close()
    this.#gather()
    for (const { data } of this.proposals.slice(0, kept)) this.apply(decodeRegionEntry(data))
    this.proposals.length = 0
    this.reads.length = 0
    this.stamps.length = 0
    this.evaluator = new Evaluator(this.replica, this.oracle.draw())
  }

  read(query: RegionQuery): QueryResult {
    const { at, wait } = this.evaluator.beginRead(query)
    if (query.op === 'changes') return this.#changes(query, at, wait)
    while (wait && this.proposals.length > 0) this.applyNext()
    const { descriptor, locks } = this.replica
    if (query.op === 'locks') return scanLocks(locks, query, descriptor)
    const nowMs = physicalMs(query.at ?? this.oracle.draw())
    const begun = beginRead(query, descriptor, locks, { at, nowMs })
    if (begun.type === 'answer') return begun.answer
    return this.#readAll(begun.reader)
  }

  /** Locks are looked at when it begins; then it waits for what is in the log. */
  #changes(wish: ChangesRequest, at: Timestamp, wait: boolean): QueryResult {
    const { descriptor, locks } = this.replica
    const begun = beginChanges(wish, at, { descriptor, locks, buffer: this.ring })
    while (wait && this.proposals.length > 0) this.applyNext()
    return begun.type === 'answer' ? begun.answer : this.#readAll(begun.reader)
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

  #page(at: number): void {
    const [effect] = this.reads.splice(at, 1)
    assert.ok(effect)
    this.readsMade += 1
    const { rows, more } = this.disk.page(effect.span)
    this.evaluator.onRead(effect.readId, rows, more)
    this.#gather()
  }

  #stamp(): void {
    this.evaluator.onTimestamp(this.stamps.shift() as number, this.oracle.draw())
    this.#gather()
  }

  #gather(): void {
    for (const effect of this.evaluator.takeEffects()) {
      const ends =
        effect.type === 'answer' || effect.type === 'refuse' || effect.type === 'undetermined'
      if (ends) this.told.set(effect.taskId, (this.told.get(effect.taskId) ?? 0) + 1)
      switch (effect.type) {
        case 'read':
          this.reads.push(effect)
          break
        case 'stamp':
          this.stamps.push(effect.taskId)
          break
        case 'propose':
          this.proposals.push({
            ticket: effect.taskId,
            data: encodeRegionEntry(effect.entry),
          })
          break
        case 'answer':
          this.outcomes.set(effect.taskId, { type: 'result', result: effect.result })
          break
        case 'refuse':
          this.outcomes.set(effect.taskId, { type: 'refused', refusal: effect.error })
          break
        case 'undetermined':
          this.outcomes.set(effect.taskId, { type: 'undetermined' })
      }
    }
  }
}

const bigints = (_: string, value: unknown): unknown =>
  typeof value === 'bigint' ? `${value}n` : value
