/**
 * A simulated disk: implements `Store` in virtual time and outlives the processes that open it.
 *
 * It models LevelDB with synced batches. All shards share one write order. Batches that queue up
 * during a sync are group-committed by the next one, become visible when that sync completes, and
 * get their callbacks in random order. A crash keeps every synced batch and a random, usually
 * empty, prefix of the batches being synced.
 *
 * A background read returns the state at its end. A slow one returns the state at its start, as
 * LevelDB's snapshots do, so that writes and other reads overtake it.
 *
 * Each shard runs the real `ShardStore` on top of it. Appends to segment files are synced
 * independently of LevelDB's batches, and a crash can tear them (see files.ts).
 */

import { assert, must } from '../../../src/base/assert.ts'
import { type Bytes, copyBytes, exactBytes } from '../../../src/base/bytes.ts'
import type { Mark } from '../../../src/base/marks.ts'
import { NOOP_LOG } from '../../../src/base/ports.ts'
import type { LogOp } from '../../../src/storage/raft-log.ts'
import { CorruptRecord } from '../../../src/storage/record.ts'
import type { SegmentFiles, Series } from '../../../src/storage/segments/files.ts'
import { decodeBlock, opsOf } from '../../../src/storage/segments/format.ts'
import { ShardStore, type StoreLimits } from '../../../src/storage/shard-store.ts'
import {
  type Callback,
  contains,
  type KeyRange,
  matchingPuts,
  type Page,
  type PageLimit,
  type Replacement,
  type Row,
  type RowStore,
  type SizedStore,
  type StoreOp,
  type StoreStats,
} from '../../../src/storage/store.ts'
import type { OpenArea } from '../../../src/storage/values/area.ts'
import { decodePointer } from '../../../src/storage/values/pointer.ts'
import type { Delay } from '../faults/schedule.ts'
import { FILE_BYTES, SimCompactor } from './compactor.ts'
import { type Append, SimFiles } from './files.ts'
import { OrderedRows } from './ordered-rows.ts'
import type { RandomStream } from './random.ts'
import type { Scheduler } from './scheduler.ts'

export const DEFAULT_SYNC_US: readonly [low: number, high: number] = [120, 2500]
export const DEFAULT_FREE_BYTES = 8 * 2 ** 30
/** Maximum number of batches per sync. */
const MAX_GROUP_BATCHES = 8

interface Batch {
  readonly ops: readonly StoreOp[]
  /** These are compared with the rows when the batch takes effect. */
  readonly replacements?: readonly Replacement[]
  readonly callback: Callback<void>
  readonly session: Session
}

interface PendingAppend extends Append, Omit<Batch, 'ops'> {
  readonly files: SimFiles
}

export interface ShardStoreSetup {
  readonly shard: number
  readonly limits: StoreLimits
  readonly areas: readonly OpenArea[]
  mark(name: Mark): void
}

export interface OpenShardStore {
  readonly store: ShardStore
  /** Simulates the exit of the shard's thread. Its writes in flight still complete. */
  close(): void
}

/**
 * One process's handle on the disk. Callbacks are deferred while the process is paused and dropped
 * when it exits.
 */
interface Session {
  open: boolean
  readonly run: (task: () => void) => void
}

export class SimDisk {
  readonly compactor: SimCompactor
  readonly #scheduler: Scheduler
  readonly #random: RandomStream
  readonly #node: string
  #rows = new OrderedRows()
  #queue: Batch[] = []
  #syncing: Batch[] = []
  readonly #files = new Map<Series, SimFiles>()
  /** The keys of each series of values, as the shards have last opened it. */
  readonly #areas = new Map<string, KeyRange>()
  readonly #appending = new Set<PendingAppend>()
  #hooks: { readonly point: string; readonly action: () => void }[] = []
  #stalled = false
  /** Complete the syncs that are blocked by a stall. */
  #blocked: (() => void)[] = []
  /** Number of completed syncs. */
  syncs = 0
  /** Range from which the duration of each sync is chosen. */
  syncUs = DEFAULT_SYNC_US
  slowReads: Delay | undefined
  freeBytes = DEFAULT_FREE_BYTES
  /** Set from the injection of damage until the disk is wiped. */
  corrupted = false
  /**
   * Called for each batch that becomes durable, before the writer's callback. It has no pointers.
   */
  onBatchDurable: (ops: readonly StoreOp[]) => void = () => {}
  /** The same for the Raft log. Entries that move to a newer segment are appended again. */
  onLogDurable: (op: LogOp) => void = () => {}
  /** Called if a writer appends entries that the log has, without a truncation. */
  onLogOverwrite: (problem: string) => void = () => {}

  constructor(scheduler: Scheduler, random: RandomStream, node: string) {
    this.#scheduler = scheduler
    this.#random = random
    this.#node = node
    this.compactor = new SimCompactor(scheduler, node, () => {
      if (this.#syncing.length === 0) this.#sync()
    })
  }

  /** Opens the disk for one process. `close` simulates a crash of that process. */
  open(run: (task: () => void) => void = (task) => task()): {
    readonly store: RowStore
    /** Recovers the store of a shard. Throws if it is damaged. */
    openShard(setup: ShardStoreSetup): OpenShardStore
    close(): void
  } {
    const session: Session = { open: true, run }
    return {
      store: new OpenStore(this, session),
      openShard: (setup) => this.#openShard(session, setup),
      close: () => this.#crash(session),
    }
  }

  #openShard(process: Session, setup: ShardStoreSetup): OpenShardStore {
    const session: Session = {
      open: true,
      run: (task) => process.open && process.run(() => process.open && session.open && task()),
    }
    for (const { series, range } of setup.areas) this.#areas.set(series, range)
    const onOverwrite = (problem: string): void => this.onLogOverwrite(problem)
    const store = new CheckedStore(onOverwrite, {
      ...setup,
      store: new OpenStore(this, session),
      filesOf: (series) => this.#openFiles(session, series),
      log: NOOP_LOG,
    })
    const close = (): void => {
      session.open = false
    }
    return { store, close }
  }

  #openFiles(session: Session, series: Series): SegmentFiles {
    const files = this.files(series)
    const pathOf = (segment: number): string => `segment ${series}-${segment}`
    const read = (segment: number, offset: number, length: number): Bytes => {
      if (!files.has(segment)) throw new CorruptRecord(`${pathOf(segment)} is missing`)
      const bytes = copyBytes(files.content(segment).subarray(offset, offset + length))
      if (bytes.length < length) throw new CorruptRecord(`${pathOf(segment)} has lost its end`)
      return bytes
    }
    return {
      list: () => files.list(),
      pathOf,
      sizeOf: (segment) => files.content(segment).length,
      read,
      // A third of the files are never cached, so that both kinds of read run.
      readIfCached: (segment, offset, target) => {
        const isCached = files.has(segment) && this.slowReads === undefined && segment % 3 > 0
        if (!isCached || offset + target.length > files.content(segment).length) return false
        target.set(read(segment, offset, target.length))
        return true
      },
      fetch: (segment, offset, length, done) => {
        let result: Parameters<Callback<Bytes>>
        try {
          result = [undefined, read(segment, offset, length)]
        } catch (error) {
          result = [error as Error]
        }
        this.readLater(
          session,
          'disk.read',
          400,
          () => result,
          (late) => done(...late),
        )
      },
      truncate: (segment, length) => files.truncate(segment, length),
      append: (segment, offset, bytes, callback) => {
        this.#append({ files, segment, offset, bytes, callback, session })
      },
      remove: (segment, done) =>
        this.completeLater(session, 'disk.remove', 400, () => {
          files.remove(segment)
          done(undefined)
        }),
    }
  }

  files(series: Series): SimFiles {
    const files = this.#files.get(series) ?? new SimFiles()
    this.#files.set(series, files)
    return files
  }

  /** The files of all series of values. */
  get valueFiles(): SimFiles[] {
    return [...this.#areas.keys()].map((series) => this.files(series))
  }

  /** Returns all rows of a range, with their values in place of pointers. */
  rowsWithValues(range: KeyRange): Row[] {
    const { rows } = this.#rows.page(range, { rows: Infinity, bytes: Infinity })
    return rows.map(([key, stored]) => [key, this.#valueOf(key, stored)])
  }

  /** While the disk is stalled, reads complete but syncs do not. */
  stall(stalled: boolean): void {
    this.#stalled = stalled
    if (!stalled) for (const resume of this.#blocked.splice(0)) resume()
  }

  get stalled(): boolean {
    return this.#stalled
  }

  /** Adds rows while no process has it open, and unseen by the checkers. */
  preload(ops: readonly StoreOp[]): void {
    this.#rows.apply(ops)
  }

  /** Erases all data. */
  wipe(): void {
    this.#rows = new OrderedRows()
    this.#files.clear()
    this.corrupted = false
  }

  /**
   * Runs `action` the next time a batch is queued, being synced (`in-flight`) or just durable
   * (`durable`).
   */
  atPoint(point: 'queued' | 'in-flight' | 'durable', action: () => void): void {
    this.#hooks.push({ point, action })
  }

  /** Number of batches that are not durable yet. */
  get pending(): { readonly queued: number; readonly syncing: number } {
    return { queued: this.#queue.length, syncing: this.#syncing.length + this.#appending.size }
  }

  get rows(): OrderedRows {
    return this.#rows
  }

  commit(batch: Batch): void {
    this.#queue.push({ ...batch, ops: batch.ops.map(copyOp) })
    if (this.#syncing.length === 0) this.#sync()
    this.#runHooks('queued', 1)
  }

  #runHooks(point: string, withinUs: number): void {
    if (this.#hooks.length === 0) return
    const due = this.#hooks.filter((each) => each.point === point)
    if (due.length === 0) return
    this.#hooks = this.#hooks.filter((each) => each.point !== point)
    const delay = this.#random.below(withinUs)
    this.#scheduler.after(delay, { node: this.#node, kind: `disk.${point}` }, () => {
      for (const { action } of due) action()
    })
  }

  /** Runs `task` after a random latency, unless its process has exited by then. */
  completeLater(session: Session, kind: string, highUs: number, task: () => void): void {
    this.#runAfter(this.#random.longTailed(20, highUs), session, kind, task)
  }

  readLater<T>(
    session: Session,
    kind: string,
    highUs: number,
    read: () => T,
    done: (result: T) => void,
  ): void {
    const slow = this.slowReads
    if (slow === undefined || !this.#random.perMillion(slow.ppm)) {
      this.completeLater(session, kind, highUs, () => done(read()))
      return
    }
    const result = read()
    this.#runAfter(this.#random.between(...slow.byUs), session, kind, () => done(result))
  }

  #runAfter(delayUs: number, session: Session, kind: string, task: () => void): void {
    this.#scheduler.after(delayUs, { node: this.#node, kind }, () => {
      if (session.open) session.run(task)
    })
  }

  #sync(): void {
    this.#syncing = this.compactor.blocksWrites ? [] : this.#queue.splice(0, MAX_GROUP_BATCHES)
    if (this.#syncing.length === 0) return
    const size = this.#syncing.reduce((sum, batch) => sum + sizeOf(batch.ops), 0)
    const group = this.#syncing
    this.#startSync('disk.sync', size, (error) => {
      if (group !== this.#syncing) return
      if (error === undefined) for (const batch of group) this.#apply(batch)
      this.compactor.onWritten(size)
      this.#endSync(group, error)
      this.#sync()
    })
  }

  #append(append: PendingAppend): void {
    this.#appending.add(append)
    this.#startSync('disk.append', append.bytes.length, (error) => {
      if (!this.#appending.delete(append)) return
      if (error === undefined) append.files.append(append)
      if (error === undefined || append.files.fail(append, this.#random)) {
        this.#reportRecord(append)
      }
      this.#endSync([append], error)
    })
    this.#runHooks('queued', 1)
  }

  #startSync(kind: string, size: number, onSynced: Callback<void>): void {
    const [low, high] = this.syncUs
    const time = this.#random.longTailed(low, high) + (size >>> 8)
    const finish = (): void => {
      if (this.#stalled) this.#blocked.push(finish)
      else if (size > this.freeBytes) onSynced(new Error('ENOSPC: no space left on device'))
      else onSynced(undefined)
    }
    this.#runHooks('in-flight', time)
    this.#scheduler.after(time, { node: this.#node, kind, digest: size }, finish)
  }

  #endSync(writes: readonly Omit<Batch, 'ops'>[], error: Error | undefined): void {
    this.syncs++
    for (const { session, callback } of writes) {
      this.completeLater(session, error ? 'disk.full' : 'disk.durable', 60, () => callback(error))
    }
    this.#runHooks('durable', 20)
  }

  #reportRecord({ files, bytes, offset }: PendingAppend): void {
    if (this.valueFiles.includes(files)) return
    const record = copyBytes(bytes)
    for (const { type, group, index, commit, ...block } of opsOf(record)) {
      const bytes = record.subarray(block.offset - offset).subarray(0, block.length)
      const entries = must(decodeBlock(bytes, index), 'a new block is valid')
      this.onLogDurable(
        type === 'append' ? { type, group, entries, commit } : { type, group, index },
      )
    }
  }

  #apply({ ops: plain, replacements }: Batch): void {
    const current = replacements?.map(({ key }) => this.#rows.get(key)) ?? []
    const ops = replacements ? matchingPuts(replacements, current).map(copyOp) : plain
    this.#rows.apply(ops)
    const withValue = (op: StoreOp): StoreOp =>
      op.type === 'put' ? { ...op, value: this.#valueOf(op.key, op.value) } : op
    this.onBatchDurable(ops.map(withValue))
  }

  #valueOf(key: Bytes, stored: Bytes): Bytes {
    const [series] = this.#areas.entries().find(([, range]) => contains(range, key)) ?? []
    const pointer = series === undefined ? undefined : decodePointer(key, stored)
    if (series === undefined || pointer === undefined) return stored
    const { segment, offset, length } = pointer
    const synced = this.files(series).synced(segment)
    const value = copyBytes(synced.subarray(offset, offset + length))
    assert(value.length === length, 'a value is durable before its pointer')
    return value
  }

  #crash(session: Session): void {
    if (!session.open) return
    session.open = false
    for (const files of this.#files.values()) files.crash(this.#random)
    for (const append of this.#appending) {
      if (append.files.interrupt(append, this.#random)) this.#reportRecord(append)
    }
    this.#appending.clear()
    const group = this.#syncing
    this.#syncing = []
    this.#queue = []
    if (group.length === 0 || this.#random.below(2) === 0) return
    const kept = this.#random.below(group.length + 1)
    for (const batch of group.slice(0, kept)) this.#apply(batch)
  }
}

class CheckedStore extends ShardStore {
  readonly #onOverwrite: (problem: string) => void

  constructor(
    onOverwrite: (problem: string) => void,
    options: ConstructorParameters<typeof ShardStore>[0],
  ) {
    super(options)
    this.#onOverwrite = onOverwrite
  }

  override writeLog(ops: readonly LogOp[], done: Callback<void>): void {
    for (const [i, op] of ops.entries()) {
      const index = op.type === 'append' ? op.entries[0]?.index : undefined
      if (index === undefined || ops.findIndex(({ group }) => group === op.group) < i) continue
      if (this.readLog(op.group, index, 1).entries.length > 0)
        this.#onOverwrite(`${op.group} appends entry ${index}, which its log has`)
    }
    super.writeLog(ops, done)
  }
}

class OpenStore implements SizedStore {
  readonly #disk: SimDisk
  readonly #session: Session

  constructor(disk: SimDisk, session: Session) {
    this.#disk = disk
    this.#session = session
  }

  commit(ops: readonly StoreOp[], done: Callback<void>): void {
    if (this.#session.open) this.#disk.commit({ session: this.#session, ops, callback: done })
  }

  replace(replacements: readonly Replacement[], done: Callback<void>): void {
    if (!this.#session.open) return
    this.#disk.commit({ session: this.#session, ops: [], replacements, callback: done })
  }

  get(key: Bytes): Bytes | undefined {
    return this.#disk.rows.get(key)
  }

  getMany(keys: readonly Bytes[], done: Callback<readonly (Bytes | undefined)[]>): void {
    const kept = keys.map(exactBytes)
    const read = () => kept.map((key) => this.#disk.rows.get(key))
    this.#disk.readLater(this.#session, 'disk.get', 400, read, (values) => done(undefined, values))
  }

  scan(range: KeyRange, limit: PageLimit, done: Callback<Page>): void {
    const read = () => this.#disk.rows.page(range, limit)
    this.#disk.readLater(this.#session, 'disk.scan', 1500, read, (page) => done(undefined, page))
  }

  compact(_range: KeyRange, done: Callback<void>): void {
    this.#disk.completeLater(this.#session, 'disk.compact', 50_000, () => done(undefined))
  }

  sizeOf(range: KeyRange, done: Callback<number>): void {
    this.#disk.completeLater(this.#session, 'disk.size', 400, () =>
      done(undefined, this.#disk.rows.sizeOf(range)),
    )
  }

  stats(): StoreStats {
    return {
      levelZeroFiles: this.#disk.compactor.levelZeroFiles,
      writeBufferBytes: FILE_BYTES,
      freeBytes: this.#disk.freeBytes,
    }
  }
}

/** Copies the key and value, because the caller may reuse their buffer. */
function copyOp(op: StoreOp): StoreOp {
  if (op.type === 'delete') return { type: 'delete', key: exactBytes(op.key) }
  return { type: 'put', key: exactBytes(op.key), value: exactBytes(op.value) }
}

function sizeOf(ops: readonly StoreOp[]): number {
  let size = 0
  for (const op of ops) size += op.key.length + (op.type === 'put' ? op.value.length : 0)
  return size
}
