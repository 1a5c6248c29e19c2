/**
 * FlareDB's domain types: regions, queries, commands, results and region errors. They are plain
 * data, shared by the core, actor messages and routers, and are inferred from their schemas.
 */

import type { Bytes } from '../../../base/bytes.ts'
import { nodeNameSchema as node, peerIdSchema as peer } from '../../../base/ids.ts'
import { packedList } from '../../../base/packed-list.ts'
import type { WithOptional } from '../../../base/schema.ts'
import {
  added,
  bool,
  branded,
  bytes,
  count,
  type Infer,
  id,
  list,
  MalformedMessage,
  oneOf,
  optional,
  type Schema,
  struct,
  text,
  union,
} from '../../../base/schema.ts'
import { watermarks } from './watermarks.ts'

declare const brand: unique symbol

/** Never reused within a cluster. */
export type RegionId = number & { readonly [brand]: 'RegionId' }
/** Never reused within a cluster. Part of every data key. */
export type NamespaceId = number & { readonly [brand]: 'NamespaceId' }
/**
 * 48 bits of Unix milliseconds followed by a 16-bit logical counter. A strong key's version is its
 * commit timestamp.
 */
export type Timestamp = bigint & { readonly [brand]: 'Timestamp' }

export const regionId = (id: number): RegionId => id as RegionId
export const namespaceId = (id: number): NamespaceId => id as NamespaceId
export const timestamp = (value: bigint): Timestamp => value as Timestamp

// Decoding limits for single fields. The API enforces its own, lower limits with clear errors.
const MAX_KEY_BYTES = 16 * 1024
const MAX_VALUE_BYTES = 2 * 1024 * 1024
export const MAX_ROWS = 1 << 16
/** A full page plus the row that overflows it. */
const MAX_PAGE_BYTES = 3 * 1024 * 1024
export const MAX_NAME_LENGTH = 64
const MAX_REGIONS = 1024
/** Transactions whose locks one reader may bypass. */
const MAX_BYPASSED_TXNS = 1024
export const MAX_PEERS = 64
/** Regions that result from one split. */
export const MAX_SPLIT_PARTS = 256

export const timestampSchema: Schema<Timestamp> = branded(id)
export const region: Schema<RegionId> = branded(count)
export const namespace: Schema<NamespaceId> = branded(count)
export const key = bytes(MAX_KEY_BYTES)
export const value = bytes(MAX_VALUE_BYTES)
export const incarnation = text(64)
const keys = list(key, MAX_ROWS)
const bypassTxns = list(timestampSchema, MAX_BYPASSED_TXNS)

/**
 * `version` counts range changes and `confVer` counts membership changes. They are compared
 * separately.
 */
export interface RegionEpoch extends Infer<typeof epoch> {}
export const epoch = struct({ version: count, confVer: count })

/** An approximate size on disk. */
export interface Size extends Infer<typeof size> {}
export const size = struct({ rows: count, bytes: count })

/** No commit of a region is above `maxTs`, and the oracle has passed `issuedTs`. */
export interface RegionClock extends Infer<typeof regionClock> {}
export const regionClock = struct({ maxTs: timestampSchema, issuedTs: timestampSchema })

/**
 * One replica. `incarnation` identifies the store's data directory, so a wiped disk is a different
 * store.
 */
export interface RegionPeer extends Infer<typeof regionPeer> {}
export const regionPeer = struct({
  peer,
  store: node,
  incarnation,
  role: oneOf('voter', 'learner'),
})

/** Covers the namespace's keys in [from, to). An empty bound is unbounded. */
export interface RegionDescriptor {
  readonly id: RegionId
  readonly namespace: NamespaceId
  readonly from: Bytes
  readonly to: Bytes
  readonly epoch: RegionEpoch
  readonly peers: readonly RegionPeer[]
  /**
   * The cluster time of the latest event that may have lost writes to these keys: a restore, a
   * forced recovery, or the creation of the namespace, whose name a dropped one may have had. The
   * region has no history before that time.
   */
  readonly recoveredMs?: number | undefined
}
export const descriptor = struct<RegionDescriptor>({
  id: region,
  namespace,
  from: key,
  to: key,
  epoch,
  peers: list(regionPeer, MAX_PEERS),
  recoveredMs: added(count),
})

export interface RoutedRegion extends Infer<typeof routedRegion> {}
export const routedRegion = struct({ descriptor, leader: optional(node) })

export type NamespaceMode = Infer<typeof mode>
export const mode = oneOf('strong', 'eventual')

export interface Namespace extends Infer<typeof namespaceSchema> {}
export const namespaceSchema = struct({
  id: namespace,
  name: text(MAX_NAME_LENGTH),
  mode,
  /** Increases with each mode change. */
  modeEpoch: count,
  /** The target of a mode change in progress. Some regions may have switched already. */
  to: optional(mode),
})

// Queries

export interface ResultRow extends Infer<typeof foundRow> {}
const foundRow = struct({
  key,
  value,
  version: timestampSchema,
  /** Unix milliseconds, or 0 for never. */
  expiryMs: count,
})

/** Each row is: length, key | length, value | version (8) | expiry (8). */
export const foundRows = packedList<ResultRow>(MAX_ROWS, {
  bytes: (row) => 24 + row.key.length + row.value.length,
  write(writer, row) {
    writer.lengthPrefixed(row.key)
    writer.lengthPrefixed(row.value)
    writer.uint64(row.version)
    writer.count(row.expiryMs)
  },
  read: (reader) => ({
    key: key.decode(reader.lengthPrefixed()),
    value: value.decode(reader.lengthPrefixed()),
    version: timestamp(reader.uint64()),
    expiryMs: reader.count(),
  }),
})

/** Rows encoded by `packRows`. */
export interface PackedRows extends Infer<typeof pageRows> {}
export const pageRows = struct({ count, parts: list(bytes(MAX_PAGE_BYTES), 1) })

/**
 * Where a partial page of changes continues: with this key's versions above `commitTs`, then
 * towards lower keys.
 */
export interface ChangesCursor extends Infer<typeof changesCursor> {}
const changesCursor = struct({
  since: timestampSchema,
  until: timestampSchema,
  key,
  commitTs: timestampSchema,
})

export interface ChangesRequest extends Infer<typeof changesRequest> {}
export const changesRequest = struct({
  from: key,
  /** Empty means the end of the region. */
  to: key,
  /** The subscriber has all changes at or below this. */
  since: timestampSchema,
  /**
   * An oracle timestamp that the region should try to resolve. By default it resolves up to its
   * latest commit.
   */
  readTs: optional(timestampSchema),
  /** Start timestamps of live transactions that `check-txn` has pushed above `readTs`. */
  bypassTxns,
  keysOnly: bool,
  previous: bool,
  /** Continues a partial page, whose timestamps then apply. */
  cursor: optional(changesCursor),
})

/**
 * Without `readTs`, a query is a linearizable read of the latest values. Otherwise it reads the
 * snapshot at that oracle timestamp and raises the region's max ts.
 *
 * `bypassTxns` lists the start timestamps of live transactions that `check-txn` has pushed above
 * `readTs`. Their locks do not block the read. It is empty without `readTs`.
 */
export type RegionQuery = WithOptional<Infer<typeof queryFields>, 'maxBytes'>
const queryFields = union('op', {
  get: struct({ keys, readTs: optional(timestampSchema), bypassTxns }),
  scan: struct({
    from: key,
    /** Empty means the end of the region. */
    to: key,
    /** The maximum number of rows, at least 1. The page may be shorter; see `next`. */
    limit: count,
    reverse: bool,
    keysOnly: bool,
    readTs: optional(timestampSchema),
    bypassTxns,
    /** The page ends with the row that reaches this size. Only a coprocessor sets it. */
    maxBytes: added(count),
  }),
  /** Counts and hashes the visible rows. */
  checksum: struct({ from: key, to: key, readTs: optional(timestampSchema), bypassTxns }),
  /** Lists the locks with a start timestamp at or below `before`. */
  locks: struct({ from: key, to: key, before: timestampSchema, limit: count }),
  /** Reads committed changes. A change feed long-polls this query. */
  changes: changesRequest,
})
export const regionQuery = queryFields as Schema<RegionQuery>

export interface Lock extends Infer<typeof lock> {}
const lock = struct({
  key,
  primary: key,
  /** A transaction may span several strong namespaces. */
  primaryNamespace: namespace,
  startTs: timestampSchema,
  /** The lock expires this long after the physical time of `startTs`, on the oracle's clock. */
  ttlMs: count,
})

const locks = list(lock, MAX_ROWS)

/** A committed put or delete, as delivered by a change feed. */
export interface Change extends Infer<typeof change> {}
const change = struct({
  key,
  action: oneOf('put', 'delete'),
  /** Empty for a delete, or with `keysOnly`. */
  value,
  version: timestampSchema,
  /** Unix milliseconds on the oracle's clock, or 0 for never. Expiry itself produces no change. */
  expiryMs: count,
  /** The value just before the change, if requested. */
  previous: optional(foundRow),
})

export interface ChangesPage extends Infer<typeof changesPage> {}
const changesPage = struct({
  /** Each key's changes are in commit order. */
  changes: list(change, MAX_ROWS),
  /**
   * The resolved ts: once the cursor is exhausted, no more changes arrive at or below it. May be
   * below `since`.
   */
  resolved: timestampSchema,
  cursor: optional(changesCursor),
  /** Some of the locks that hold back the resolved ts. */
  locks,
})

export type QueryResult = Infer<typeof queryResult>
export const queryResult = union('op', {
  /** Rows are in request order. Missing keys are omitted. */
  get: struct({
    rows: foundRows,
    /** How many leading keys were looked up before the result reached its size limit. */
    processedKeys: count,
  }),
  scan: struct({
    rows: pageRows,
    /** The resume key, or undefined if this region's part of the range is complete. */
    next: optional(key),
  }),
  checksum: struct({ rows: count, bytes: count, hash: id, next: optional(key) }),
  locks: struct({ locks, next: optional(key) }),
  /** The caller must resolve these locks and retry. */
  locked: struct({ locks }),
  /** The snapshot is below the GC safe point. */
  'too-old': struct({ safePoint: timestampSchema }),
  changes: changesPage,
})

// Commands

export interface WriteOp {
  readonly key: Bytes
  readonly action: 'put' | 'delete'
  /** Empty for a delete. */
  readonly value: Bytes
  /** A put expires this long after its commit; 0 for never. */
  readonly ttlMs: number
  /** An absolute alternative to `ttlMs`, in Unix milliseconds. */
  readonly expiryMs?: number | undefined
  /**
   * The version that the key must have, or 0 if it must be absent. Undefined for an unconditional
   * write.
   */
  readonly expect: Timestamp | undefined
}

const DELETE = 0x01
const HAS_TTL = 0x02
const HAS_EXPECT = 0x04
const HAS_EXPIRY = 0x08
const KNOWN_FLAGS = DELETE | HAS_TTL | HAS_EXPECT | HAS_EXPIRY

/**
 * Each operation is: flags (1) | length, key | length, value, and then if flagged:
 * TTL (8) | expected version (8) | expiry (8).
 */
export const writeOps = packedList<WriteOp>(MAX_ROWS, {
  bytes({ key, value, ttlMs, expect, expiryMs }) {
    const flagged = (ttlMs === 0 ? 0 : 8) + (expect === undefined ? 0 : 8) + (expiryMs ? 8 : 0)
    return 9 + key.length + value.length + flagged
  },
  write(writer, { key, action, value, ttlMs, expect, expiryMs }) {
    writer.byte(
      (action === 'delete' ? DELETE : 0) |
        (ttlMs === 0 ? 0 : HAS_TTL) |
        (expect === undefined ? 0 : HAS_EXPECT) |
        (expiryMs ? HAS_EXPIRY : 0),
    )
    writer.lengthPrefixed(key)
    writer.lengthPrefixed(value)
    if (ttlMs !== 0) writer.count(ttlMs)
    if (expect !== undefined) writer.uint64(expect)
    if (expiryMs) writer.count(expiryMs)
  },
  read(reader) {
    const flags = reader.byte()
    if ((flags & ~KNOWN_FLAGS) !== 0) throw new MalformedMessage('', 'a write with known flags')
    return {
      key: key.decode(reader.lengthPrefixed()),
      action: (flags & DELETE) === 0 ? 'put' : 'delete',
      value: value.decode(reader.lengthPrefixed()),
      ttlMs: (flags & HAS_TTL) === 0 ? 0 : reader.count(),
      expect: (flags & HAS_EXPECT) === 0 ? undefined : timestamp(reader.uint64()),
      ...((flags & HAS_EXPIRY) !== 0 && { expiryMs: reader.count() }),
    }
  },
})

export interface Mutation extends Infer<typeof mutation> {}
const mutation = struct({
  key,
  /**
   * `lock` only guards against concurrent writes. `insert` is a put that requires the key to be
   * absent.
   */
  action: oneOf('put', 'insert', 'delete', 'lock'),
  value,
})

/**
 * Some neighbouring keys of a batch: those from position `from` up to, but not including, position
 * `to` when all the batch's keys are sorted. A region's share of a batch is always such a span, and
 * every node gives a key the same position.
 */
export interface BatchSpan extends Infer<typeof batchSpan> {}
export const batchSpan = struct({ from: count, to: count })

/** Makes a retried write take effect at most once. */
export type IdempotencyKey = WithOptional<Infer<typeof idempotencyKey>, 'span'>
const idempotencyKey = struct({
  /** An oracle timestamp that the client allocates once. */
  session: timestampSchema,
  sequence: count,
  /** The client has the results of all lower sequence numbers, so the region may drop them. */
  ackedBelow: count,
  /**
   * The keys of the batch that the command has. It is undefined for a write of one key, and before
   * cluster version 25.
   */
  span: added(batchSpan),
})

/**
 * Makes a `write`, `prewrite`, `reserve` or `await-unlock` wait at the leader while it is blocked.
 */
export interface LockWait extends Infer<typeof lockWait> {}
export const lockWait = struct({
  /** The lower goes first. By default a prewrite's start timestamp, or a write's timestamp. */
  priority: optional(timestampSchema),
  /** The reply is `locked` after this time. */
  waitMs: count,
})

export type RegionCommand = WithOptional<
  Infer<typeof commandFields>,
  'watermarks' | 'excess' | 'shortfall'
>
const commandFields = union('op', {
  /** An atomic batch with one commit timestamp. Writes nothing unless all expectations hold. */
  write: struct({
    ops: writeOps,
    /** One for each request in the batch, or empty if the requests are not idempotent. */
    idempotencyKeys: list(idempotencyKey as Schema<IdempotencyKey>, MAX_ROWS),
    /** Only a coprocessor sets them. */
    watermarks: added(watermarks),
  }),
  /** Deletes up to `limit` visible keys of the range. */
  'delete-range': struct({ from: key, to: key, limit: count }),
  prewrite: struct({
    startTs: timestampSchema,
    primary: key,
    primaryNamespace: namespace,
    ttlMs: count,
    mutations: list(mutation, MAX_ROWS),
    /** The command contains the entire transaction, so the region commits it at once (1PC). */
    onePhase: bool,
  }),
  commit: struct({ startTs: timestampSchema, commitTs: timestampSchema, keys }),
  rollback: struct({ startTs: timestampSchema, keys }),
  /**
   * CheckTxnStatus on the primary key. Rolls back a transaction that is unknown or has expired at
   * `now`.
   */
  'check-txn': struct({
    primary: key,
    startTs: timestampSchema,
    /** A fresh oracle timestamp. */
    now: timestampSchema,
    /** A blocked reader's timestamp. A live transaction is pushed to commit above it. */
    readerTs: optional(timestampSchema),
  }),
  /** Extends the primary lock's TTL, which counts from `startTs`. */
  'txn-heartbeat': struct({ primary: key, startTs: timestampSchema, ttlMs: count }),
  /**
   * Keeps other writers off the keys until `owner` prewrites or releases them, or `holdMs` have
   * passed. `owner` is also the priority. Only the leader's memory has the reservation.
   */
  reserve: struct({ owner: timestampSchema, keys, holdMs: count }),
  release: struct({ owner: timestampSchema, keys }),
  /** Succeeds once the transaction has no lock on the key. */
  'await-unlock': struct({ key, startTs: timestampSchema }),
  /** GC: drops about `limit` versions that are superseded at or below the safe point. */
  collect: struct({
    safePoint: timestampSchema,
    from: key,
    limit: count,
    /** By how much the region's size is too high. */
    excess: added(size),
    /** By how much the region's size is too low. This needs the cluster version of 0.6. */
    shortfall: added(size),
  }),
})
export const regionCommand = commandFields as Schema<RegionCommand>

export type CommandResult = Infer<typeof commandResult>
export const commandResult = union('op', {
  written: struct({ version: timestampSchema }),
  /**
   * An expectation failed and nothing was written. Holds each op's current version, or 0 if the key
   * is absent or the op is unconditional.
   */
  mismatch: struct({ versions: list(timestampSchema, MAX_ROWS) }),
  deleted: struct({ keys: count, next: optional(key) }),
  /**
   * `committed` is the commit timestamp if the transaction has committed. Otherwise it must commit
   * at or above `minCommitTs`.
   */
  prewritten: struct({ committed: optional(timestampSchema), minCommitTs: timestampSchema }),
  committed: struct({}),
  'rolled-back': struct({}),
  /** `dueTs`: the lowest safe point at which more of the scanned versions may be dropped. */
  collected: struct({
    rows: count,
    next: optional(key),
    dueTs: timestampSchema,
    kept: added(size),
  }),
  'txn-status': struct({
    status: oneOf('alive', 'committed', 'rolled-back'),
    commitTs: optional(timestampSchema),
    ttlMs: count,
  }),
  /** The result of `reserve`, `release` and `await-unlock`. */
  done: struct({}),
  /** `locks` is empty if only a reservation or an earlier waiter blocks the command. */
  locked: struct({ locks }),
  /** The command conflicts with another write, or with the transaction's own commit or rollback. */
  conflict: struct({
    key,
    reason: oneOf('newer-version', 'rolled-back', 'exists', 'commit-too-low', 'committed'),
    version: timestampSchema,
  }),
  /**
   * This command wrote nothing, but the region cannot tell whether an earlier copy of it did. The
   * session's results or the transaction's records are gone, or one of several idempotency keys is
   * a duplicate.
   */
  undetermined: struct({}),
  /**
   * This command wrote nothing, because an earlier attempt has written the keys in `span`, which
   * are only some of its keys.
   */
  'partly-written': struct({ span: batchSpan, version: timestampSchema }),
})

// Region errors

/** The request had no effect. For most reasons, the router refreshes its routes and retries. */
export type RegionError = Infer<typeof regionError>
export const regionError = union('reason', {
  'not-leader': struct({ leader: optional(node) }),
  /**
   * The epoch is stale or a key is out of range. `regions` are the current owners, as far as this
   * peer can tell.
   */
  epoch: struct({ regions: list(routedRegion, MAX_REGIONS) }),
  'not-here': struct({}),
  busy: struct({ retryMs: count }),
  /** A split, merge or snapshot is in progress, or a new leader is not ready. */
  'not-ready': struct({}),
  'no-space': struct({}),
  /** The namespace is at its quota and rejects puts. */
  quota: struct({ namespace: text(MAX_NAME_LENGTH), limit: oneOf('bytes', 'keys'), max: count }),
  'eventual-namespace': struct({}),
  /** The command does not fit in one log entry. */
  'too-large': struct({}),
  /** An eventual request reached a strong namespace. */
  'strong-namespace': struct({}),
  /** A mode change is in progress. */
  'mode-changes': struct({}),
  /** The client's version is ahead of this store's clock by more than the allowed skew. */
  'future-version': struct({}),
})

/** `undetermined`: the write is in a Raft log, and this peer cannot tell whether it will commit. */
export type RegionWriteError = RegionError | { readonly reason: 'undetermined' }
const optionalError = optional(regionError)
export const writeError: Schema<RegionWriteError> = {
  encode: (error) => optionalError.encode(error.reason === 'undetermined' ? undefined : error),
  decode: (value) => optionalError.decode(value) ?? { reason: 'undetermined' },
}

// Operator steps

/**
 * The ids of a split child: one for the region, and one per peer in the order of the parent's
 * peers.
 */
export interface SplitIds extends Infer<typeof splitIds> {}
export const splitIds = struct({ region, peers: list(peer, MAX_PEERS) })

/** A step of an operator, sent by the placement driver to a region's leader. */
export type OperatorStep = Infer<typeof operatorStep>
export const operatorStep = union('type', {
  'add-learner': struct({ peer, store: node, incarnation }),
  /** Promotes and demotes in one joint consensus change. */
  switch: struct({ promote: list(peer, MAX_PEERS), demote: list(peer, MAX_PEERS) }),
  /** Removes a learner. */
  remove: struct({ peer }),
  transfer: struct({ to: peer }),
  /** Without keys, the region chooses them by sampling. The last part keeps the region's id. */
  split: struct({ keys: list(key, MAX_SPLIT_PARTS), children: list(splitIds, MAX_SPLIT_PARTS) }),
  /** Seals the source for a merge into the target at this epoch. */
  'prepare-merge': struct({ target: descriptor }),
  /** Makes the target absorb a source that is sealed on every store. */
  'commit-merge': struct({ source: descriptor }),
  /** Raises the target's epoch, so that a prepared merge can never commit. */
  'refuse-merge': struct({}),
  /** Unseals the source once the merge can no longer commit. */
  'rollback-merge': struct({}),
  /** A step of a mode change; see mode.ts. */
  mode: struct({
    step: oneOf('seal', 'unseal', 'convert'),
    mode,
    modeEpoch: count,
    /**
     * For `convert`: peers on permanently lost stores, which the conversion does not wait for.
     */
    lostPeers: list(peer, MAX_PEERS),
  }),
})
