/**
 * Where one replica's rows are put: every write of them goes through here, so that clock, bound, recent stamps, size and
 * what waits for the other replicas always fit what is on its way to disk.
 */

import { ahead, HybridClock } from '../../../../core/eventual/clock.ts'
import { horizonOf } from '../../../../core/eventual/horizon.ts'
import { Outbox } from '../../../../core/eventual/outbox.ts'
import { RecentStamps } from '../../../../core/eventual/recent.ts'
import { deadSince } from '../../../../core/eventual/rows.ts'
import { writerOf } from '../../../../core/eventual/stamp.ts'
import type { EventualState } from '../../../../core/eventual/state.ts'
import type { EventualRow, ReplicaWord, Stamp } from '../../../../core/eventual/types.ts'
import type { Size } from '../../../../core/region/entry.ts'
import type { Context } from '../../../../runtime/actor.ts'
import { EventualKeys, eventualRow } from '../../../../storage/eventual-rows.ts'
import { putEventualState } from '../../../../storage/eventual-state.ts'
import { keyName } from '../../../../storage/key-name.ts'
import type { Row, StoreOp } from '../../../../storage/store.ts'
import { rowBytes } from '../../../../wire/row-block.ts'
import type { Held, Replica } from '../replica.ts'

/** Beside key and record, what a row takes on disk, about. */
const ROW_BYTES = 16

export class Shelf {
  readonly keys: EventualKeys
  readonly clock: HybridClock
  readonly recent: RecentStamps
  readonly outbox = new Outbox<Row>()
  readonly #replica: Replica
  /** Mended by whoever walks over all rows. */
  readonly #held: Held
  #state: Omit<EventualState, 'size'>
  /** Rows written in this life. */
  writes = 0
  /** Of the other peers: own time at which the last whole comparison with each began. */
  contacts: readonly number[] = []

  constructor(replica: Replica, state: EventualState) {
    const { boundMs } = state
    this.#replica = replica
    this.#state = state
    this.#held = { size: state.size, lagMs: () => 0 }
    this.keys = new EventualKeys(replica.descriptor.namespace)
    this.clock = new HybridClock(writerOf(replica.options.incarnation), boundMs)
    this.recent = new RecentStamps({ ms: boundMs, counter: 0, writer: 0 })
    replica.held = this.#held
  }

  get state(): EventualState {
    return { ...this.#state, size: this.#held.size }
  }

  get synced(): boolean {
    return this.#state.synced
  }

  get size(): Size {
    return this.#held.size
  }

  /** Who knows for how long others have lacked some of it. */
  lagging(lagMs: Held['lagMs']): void {
    this.#held.lagMs = lagMs
  }

  /** Tombstones with stamps below have reached all peers. */
  horizonMs({ wallMs }: Context): number {
    return horizonOf(wallMs, this.#replica.flare.region.tombstoneMs, this.contacts)
  }

  word(context: Context): ReplicaWord {
    return {
      life: context.life,
      writes: this.writes,
      clockMs: Math.max(this.clock.ms, Math.floor(context.wallMs)),
      synced: this.#state.synced,
      horizonMs: this.horizonMs(context),
      mode: this.#replica.state.mode,
    }
  }

  /** Another replica's clock: from now on stamps lie above it, unless it is too far ahead to be believed. */
  hear(clockMs: number, context: Context): void {
    if (ahead(clockMs, context.wallMs)) return
    this.clock.show({ ms: clockMs, counter: 0 })
    const boundMs = this.clock.raise()
    if (boundMs !== undefined) this.learn({ boundMs }, context)
  }

  /** Rows that were another region's lie here from now on, below that one's bound. */
  inherit({ boundMs, synced }: EventualState, context: Context): void {
    this.clock.show({ ms: boundMs, counter: 0 })
    this.recent.raise({ ms: boundMs, counter: 0, writer: 0 })
    const raised = this.clock.raise() ?? this.#state.boundMs
    this.learn({ boundMs: raised, synced: synced && this.#state.synced }, context)
  }

  /** New rows of a client, all under one stamp that is the latest of all here. Gives those for whom there is no room. */
  write(rows: readonly EventualRow[], context: Context): readonly number[] {
    const behind = new Set<number>()
    const ops: StoreOp[] = []
    for (const row of rows) {
      const packed = eventualRow(this.keys, row)
      const name = keyName(packed[0])
      this.#put(packed, row, this.recent.get(name) !== undefined, name, ops)
      for (const peer of this.outbox.add(packed, rowBytes(packed), context.nowMs)) behind.add(peer)
    }
    this.#commit(ops, context)
    return [...behind]
  }

  /** A row of another replica, which is newer than what is here. `known`: something is. */
  accept(packed: Row, row: EventualRow, name: string, known: boolean, ops: StoreOp[]): void {
    this.clock.show(row.stamp)
    this.#put(packed, row, known, name, ops)
  }

  /** What `accept` gathered, with the bound that it needs. */
  accepted(ops: StoreOp[], context: Context): void {
    if (ops.length > 0) this.#commit(ops, context)
  }

  /** Rows that were read while `recent` was held, and may go unless something newer came since. */
  drop(rows: readonly (readonly [row: Row, stamp: Stamp])[], context: Context): void {
    const ops: StoreOp[] = []
    let bytes = 0
    for (const [[key, record], stamp] of rows) {
      const present = this.recent.get(keyName(key))
      if (present !== undefined && !sameStamp(present, stamp)) continue
      ops.push({ type: 'delete', key })
      bytes += key.length + record.length + ROW_BYTES
    }
    if (ops.length === 0) return
    context.mark('eventual.buried')
    this.#resize({ rows: -ops.length, bytes: -bytes })
    context.write(ops)
  }

  /** As a walk over all rows found it. */
  measured(size: Size): void {
    this.#held.size = size
  }

  learn(changed: Partial<Omit<EventualState, 'size'>>, context: Context): void {
    this.#state = { ...this.#state, ...changed }
    context.writeLazily([this.stateOp()])
  }

  stateOp(): StoreOp {
    return putEventualState(this.#replica.keys, this.state)
  }

  #put(packed: Row, row: EventualRow, known: boolean, name: string, ops: StoreOp[]): void {
    const [key, value] = packed
    ops.push({ type: 'put', key, value })
    this.recent.put(name, row.stamp)
    this.writes += 1
    if (!known) this.#resize({ rows: 1, bytes: key.length + value.length + ROW_BYTES })
    const dead = deadSince(row)
    if (dead !== undefined) this.#dies(dead)
  }

  #commit(ops: StoreOp[], context: Context): void {
    const boundMs = this.clock.raise()
    if (boundMs !== undefined) {
      this.#state = { ...this.#state, boundMs }
      ops.push(this.stateOp())
    }
    context.write(ops)
  }

  #dies(sinceMs: number): void {
    const { oldestDeadMs } = this.#state
    if (oldestDeadMs !== 0 && oldestDeadMs <= sinceMs) return
    this.#state = { ...this.#state, oldestDeadMs: sinceMs }
  }

  #resize({ rows, bytes }: Size): void {
    const { size } = this.#held
    this.measured({ rows: Math.max(0, size.rows + rows), bytes: Math.max(0, size.bytes + bytes) })
  }
}

/** What a row takes on disk, about. */
export const sizeOfRow = ([key, record]: Row): number => key.length + record.length + ROW_BYTES

const sameStamp = (a: Stamp, b: Stamp): boolean =>
  a.ms === b.ms && a.counter === b.counter && a.writer === b.writer
