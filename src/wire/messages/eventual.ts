/**
 * What a replica of an eventual region is asked by clients' doors, and what replicas of one region tell each other:
 * rows as they come, and comparisons that find what got lost on the way. All between actors `region/<id>`. A refusal
 * is `region.refused`, and certain.
 */

import type { Bytes } from '../../base/bytes.ts'
import type {
  EventualAnswer,
  EventualOp,
  EventualQuery,
  EventualStatus,
  PeerLag,
  RangeHash,
  RegionMode,
  ReplicaWord,
  RowMark,
  Stamp,
} from '../../core/eventual/types.ts'
import type { RegionEpoch, Timestamp } from '../../core/region/types.ts'
import {
  bool,
  bytes,
  count,
  id,
  list,
  oneOf,
  optional,
  type Schema,
  struct,
  union,
} from '../schema.ts'
import { mode } from './driver-values.ts'
import { peer } from './raft.ts'
import { epoch, key, PEERS, regionAnswer, timestamp } from './region-values.ts'
import type { MessageShapes } from './shapes.ts'

const OPS = 1 << 16
const VALUE_BYTES = 2 * 1024 * 1024
const BLOCK_BYTES = 4 * 1024 * 1024
/** Of one comparison, and of the rows it names. */
const RANGES = 1024
const MARKS = 1 << 16
/** A key, or the one right behind it. */
const BOUND_BYTES = 16 * 1024 + 1

/** To any synced replica. Each key is written for itself; all bear one stamp. Answered once it is on this disk. */
export interface EventualWrite {
  readonly kind: 'eventual.write'
  readonly epoch: RegionEpoch
  /** Where one key comes twice, the last counts. */
  readonly ops: readonly EventualOp[]
  /** The highest version that the client has read of these keys: the new one exceeds it. */
  readonly after: Timestamp | undefined
  /** Whether to tell which keys this replica showed before. Costs a read. */
  readonly look: boolean
}

export interface EventualWritten {
  readonly kind: 'eventual.written'
  readonly version: Timestamp
  /** In the order of `ops`; empty unless asked for. */
  readonly existed: readonly boolean[]
}

/** To any synced replica: what it has now. */
export interface EventualRead {
  readonly kind: 'eventual.read'
  readonly epoch: RegionEpoch
  readonly query: EventualQuery
}

export interface EventualReadDone {
  readonly kind: 'eventual.read-done'
  readonly answer: EventualAnswer
}

/** Rows that the receiver may not have, as `wire/row-block.ts` packs them. */
export interface EventualPush {
  readonly kind: 'eventual.push'
  readonly block: Bytes
  /** From one who leaves: nobody else passes them on. */
  readonly onward: boolean
}

/** What was pushed is on the receiver's disk, or something newer is. */
export interface EventualPushed {
  readonly kind: 'eventual.pushed'
}

/** Why a replica does not take what another has, or does not compare: it is asked again later. */
export type Unfit =
  /** Not its keys, or not yet. */
  | 'range'
  /** Stamped too far ahead of its clock. */
  | 'future'
  /** It is being put in place, or stops. */
  | 'not-ready'
  /** It has no eventual data in this mode. */
  | 'mode'

export interface EventualUnfit {
  readonly kind: 'eventual.unfit'
  readonly reason: Unfit
}

/** A comparison of all keys of a range begins. */
export interface EventualBegin {
  readonly kind: 'eventual.begin'
  readonly from: Bytes
  readonly to: Bytes
  readonly word: ReplicaWord
}

export interface EventualBegun {
  readonly kind: 'eventual.begun'
  readonly word: ReplicaWord
}

/** Ranges that lie one behind the other, as the sender has them. */
export interface EventualCompare {
  readonly kind: 'eventual.compare'
  readonly ranges: readonly RangeHash[]
  /** Of both: what is dead below is left out. */
  readonly horizonMs: number
}

export interface EventualCompared {
  readonly kind: 'eventual.compared'
  /** All rows that the answerer has of ranges that differ, in order. */
  readonly differ: readonly DifferentRange[]
  /** So far it looked, at least beyond the first key; undefined: to the end of the last range. */
  readonly through: Bytes | undefined
}

export interface DifferentRange {
  /** Position in `ranges`. */
  readonly range: number
  readonly marks: readonly RowMark[]
}

export interface EventualFetch {
  readonly kind: 'eventual.fetch'
  readonly keys: readonly Bytes[]
}

export interface EventualRows {
  readonly kind: 'eventual.rows'
  readonly block: Bytes
  /** So many of the keys were looked up, the first ones. */
  readonly looked: number
}

/** All that either had when the comparison began is now at both. Not answered. */
export interface EventualEnded {
  readonly kind: 'eventual.ended'
  /** As the receiver said when it began. */
  readonly life: number
  readonly writes: number
  /** Rows that went either way. */
  readonly moved: number
  readonly word: ReplicaWord
}

/** To itself: pushes what was written in this turn. */
export interface EventualFlush {
  readonly kind: 'eventual.flush'
}

export type EventualMessage =
  | EventualWrite
  | EventualWritten
  | EventualRead
  | EventualReadDone
  | EventualPush
  | EventualPushed
  | EventualUnfit
  | EventualBegin
  | EventualBegun
  | EventualCompare
  | EventualCompared
  | EventualFetch
  | EventualRows
  | EventualEnded
  | EventualFlush

const block = bytes(BLOCK_BYTES)
const bound = bytes(BOUND_BYTES)

export const regionMode: Schema<RegionMode> = struct({ mode, epoch: count, sealed: bool })

const stamp: Schema<Stamp> = struct({ ms: count, counter: count, writer: count })

const op: Schema<EventualOp> = struct<EventualOp>({
  key,
  action: oneOf('put', 'delete'),
  value: bytes(VALUE_BYTES),
  ttlMs: count,
  expiryMs: optional(count),
})

const query: Schema<EventualQuery> = union('op', {
  get: struct({ keys: list(key, OPS) }),
  scan: struct({ from: key, to: key, limit: count, reverse: bool, keysOnly: bool }),
  checksum: struct({ from: key, to: key }),
})

const word: Schema<ReplicaWord> = struct({
  life: count,
  writes: count,
  clockMs: count,
  synced: bool,
  horizonMs: count,
  mode: regionMode,
})

const rangeHash: Schema<RangeHash> = struct({ from: bound, to: bound, rows: count, hash: id })

const different: Schema<DifferentRange> = struct({
  range: count,
  marks: list(struct({ key, stamp, checksum: count }), MARKS),
})

const peerLag: Schema<PeerLag> = struct({ peer, lagMs: count, synced: bool })

export const eventualStatus: Schema<EventualStatus> = struct({
  mode: regionMode,
  synced: bool,
  lagMs: count,
  peers: list(peerLag, PEERS),
})

const fails = { lane: 'normal', refusal: 'fail' } as const
const drops = { lane: 'normal', refusal: 'drop' } as const
const bulk = { lane: 'normal', refusal: 'fail', bulk: true } as const

export const EVENTUAL_MESSAGES: MessageShapes = {
  'eventual.write': {
    tag: 190,
    delivery: fails,
    schema: struct({ epoch, ops: list(op, OPS), after: optional(timestamp), look: bool }),
  },
  'eventual.written': {
    tag: 191,
    delivery: drops,
    schema: struct({ version: timestamp, existed: list(bool, OPS) }),
  },
  'eventual.read': { tag: 192, delivery: fails, schema: struct({ epoch, query }) },
  'eventual.read-done': { tag: 193, delivery: drops, schema: struct({ answer: regionAnswer }) },
  'eventual.push': { tag: 194, delivery: fails, schema: struct({ block, onward: bool }) },
  'eventual.pushed': { tag: 195, delivery: drops, schema: struct({}) },
  'eventual.unfit': {
    tag: 196,
    delivery: drops,
    schema: struct({ reason: oneOf('range', 'future', 'not-ready', 'mode') }),
  },
  'eventual.begin': { tag: 197, delivery: fails, schema: struct({ from: bound, to: bound, word }) },
  'eventual.begun': { tag: 198, delivery: drops, schema: struct({ word }) },
  'eventual.compare': {
    tag: 199,
    delivery: bulk,
    schema: struct({ ranges: list(rangeHash, RANGES), horizonMs: count }),
  },
  'eventual.compared': {
    tag: 200,
    delivery: drops,
    schema: struct({ differ: list(different, RANGES), through: optional(bound) }),
  },
  'eventual.fetch': { tag: 201, delivery: bulk, schema: struct({ keys: list(key, OPS) }) },
  'eventual.rows': { tag: 202, delivery: drops, schema: struct({ block, looked: count }) },
  'eventual.ended': {
    tag: 203,
    delivery: drops,
    schema: struct({ life: count, writes: count, moved: count, word }),
  },
  'eventual.flush': { tag: 204, delivery: drops, schema: struct({}) },
}
