/** Wire schemas of FlareDB's domain values: regions, queries, commands and their results. */

import {
  bool,
  branded,
  bytes,
  count,
  id,
  list,
  oneOf,
  optional,
  type Schema,
  type StructSchema,
  struct,
  text,
  union,
} from '../../base/schema.ts'
import type { EventualStatus, RegionMode } from '../../core/flaredb/eventual/types.ts'
import type { Quota, QuotaUsage } from '../../core/flaredb/region/limits.ts'
import type {
  Change,
  ChangesCursor,
  ChangesRequest,
  CommandResult,
  IdempotencyKey,
  Lock,
  LockWait,
  Mutation,
  NamespaceId,
  OperatorStep,
  PackedRows,
  QueryResult,
  RegionCommand,
  RegionDescriptor,
  RegionEpoch,
  RegionError,
  RegionId,
  RegionPeer,
  RegionQuery,
  ResultRow,
  RoutedRegion,
  SplitIds,
  Timestamp,
} from '../../core/flaredb/region/types.ts'
import { nodeNameSchema as node } from '../../runtime/index.ts'
import { peer } from '../raft-peer/schemas.ts'
import { packedRows, packedWrites } from './packed-list.ts'

// Decoding limits for single fields. The API enforces its own, lower limits with clear errors.
const MAX_KEY_BYTES = 16 * 1024
const MAX_VALUE_BYTES = 2 * 1024 * 1024
const MAX_ROWS = 1 << 16
/** A full page plus the row that overflows it. */
const MAX_PAGE_BYTES = 3 * 1024 * 1024
const MAX_NAME_LENGTH = 64
const MAX_REGIONS = 1024
/** Transactions whose locks one reader may bypass. */
const MAX_BYPASSED_TXNS = 1024
export const MAX_PEERS = 64
/** Regions that result from one split. */
export const MAX_SPLIT_PARTS = 256

export const key = bytes(MAX_KEY_BYTES)
const value = bytes(MAX_VALUE_BYTES)
export const region: Schema<RegionId> = branded(count)
export const namespace: Schema<NamespaceId> = branded(count)
export const timestamp: Schema<Timestamp> = branded(id)
export const incarnation = text(64)
const keys = list(key, MAX_ROWS)

export const epoch: Schema<RegionEpoch> = struct({ version: count, confVer: count })

export const regionPeer: Schema<RegionPeer> = struct({
  peer,
  store: node,
  incarnation,
  role: oneOf('voter', 'learner'),
})

export const descriptor: Schema<RegionDescriptor> = struct({
  id: region,
  namespace,
  from: key,
  to: key,
  epoch,
  peers: list(regionPeer, MAX_PEERS),
})

export const routedRegion: Schema<RoutedRegion> = struct({ descriptor, leader: optional(node) })

export const splitIds: Schema<SplitIds> = struct({ region, peers: list(peer, MAX_PEERS) })

const lock: Schema<Lock> = struct({
  key,
  primary: key,
  primaryNamespace: namespace,
  startTs: timestamp,
  ttlMs: count,
})

const foundRow: Schema<ResultRow> = struct({ key, value, version: timestamp, expiryMs: count })
const PACKED_LIMITS = { items: MAX_ROWS, keyBytes: MAX_KEY_BYTES, valueBytes: MAX_VALUE_BYTES }
const foundRows = packedRows(PACKED_LIMITS)
const pageRows: Schema<PackedRows> = struct({ count, parts: list(bytes(MAX_PAGE_BYTES), 1) })
const locks = list(lock, MAX_ROWS)
const bypassTxns = list(timestamp, MAX_BYPASSED_TXNS)

const changesCursor: Schema<ChangesCursor> = struct({
  since: timestamp,
  until: timestamp,
  key,
  commitTs: timestamp,
})

export const changesRequest: StructSchema<ChangesRequest> = struct({
  from: key,
  to: key,
  since: timestamp,
  readTs: optional(timestamp),
  bypassTxns,
  keysOnly: bool,
  previous: bool,
  cursor: optional(changesCursor),
})

const change: Schema<Change> = struct({
  key,
  action: oneOf('put', 'delete'),
  value,
  version: timestamp,
  expiryMs: count,
  previous: optional(foundRow),
})

export const regionQuery: Schema<RegionQuery> = union('op', {
  get: struct({ keys, readTs: optional(timestamp), bypassTxns }),
  scan: struct({
    from: key,
    to: key,
    limit: count,
    reverse: bool,
    keysOnly: bool,
    readTs: optional(timestamp),
    bypassTxns,
  }),
  checksum: struct({ from: key, to: key, readTs: optional(timestamp), bypassTxns }),
  locks: struct({ from: key, to: key, before: timestamp, limit: count }),
  changes: changesRequest,
})

export const queryResult: Schema<QueryResult> = union('op', {
  get: struct({ rows: foundRows, processedKeys: count }),
  scan: struct({ rows: pageRows, next: optional(key) }),
  checksum: struct({ rows: count, bytes: count, hash: id, next: optional(key) }),
  locks: struct({ locks, next: optional(key) }),
  locked: struct({ locks }),
  'too-old': struct({ safePoint: timestamp }),
  changes: struct({
    changes: list(change, MAX_ROWS),
    resolved: timestamp,
    cursor: optional(changesCursor),
    locks,
  }),
})

const mutation: Schema<Mutation> = struct({
  key,
  action: oneOf('put', 'insert', 'delete', 'lock'),
  value,
})

const idempotencyKey: Schema<IdempotencyKey> = struct({
  session: timestamp,
  sequence: count,
  ackedBelow: count,
})

export const lockWait: Schema<LockWait> = struct({ priority: optional(timestamp), waitMs: count })

export const regionCommand: Schema<RegionCommand> = union('op', {
  write: struct({
    ops: packedWrites(PACKED_LIMITS),
    idempotencyKeys: list(idempotencyKey, MAX_ROWS),
  }),
  'delete-range': struct({ from: key, to: key, limit: count }),
  prewrite: struct({
    startTs: timestamp,
    primary: key,
    primaryNamespace: namespace,
    ttlMs: count,
    mutations: list(mutation, MAX_ROWS),
    onePhase: bool,
  }),
  commit: struct({ startTs: timestamp, commitTs: timestamp, keys }),
  rollback: struct({ startTs: timestamp, keys }),
  'check-txn': struct({
    primary: key,
    startTs: timestamp,
    now: timestamp,
    readerTs: optional(timestamp),
  }),
  'txn-heartbeat': struct({ primary: key, startTs: timestamp, ttlMs: count }),
  reserve: struct({ owner: timestamp, keys, holdMs: count }),
  release: struct({ owner: timestamp, keys }),
  'await-unlock': struct({ key, startTs: timestamp }),
  collect: struct({ safePoint: timestamp, from: key, limit: count }),
})

export const commandResult: Schema<CommandResult> = union('op', {
  written: struct({ version: timestamp }),
  mismatch: struct({ versions: list(timestamp, MAX_ROWS) }),
  deleted: struct({ keys: count, next: optional(key) }),
  prewritten: struct({ committed: optional(timestamp), minCommitTs: timestamp }),
  committed: struct({}),
  'rolled-back': struct({}),
  collected: struct({ rows: count, next: optional(key), dueTs: timestamp }),
  'txn-status': struct({
    status: oneOf('alive', 'committed', 'rolled-back'),
    commitTs: optional(timestamp),
    ttlMs: count,
  }),
  done: struct({}),
  locked: struct({ locks }),
  conflict: struct({
    key,
    reason: oneOf('newer-version', 'rolled-back', 'exists', 'commit-too-low', 'committed'),
    version: timestamp,
  }),
  undetermined: struct({}),
})

export const regionError: Schema<RegionError> = union('reason', {
  'not-leader': struct({ leader: optional(node) }),
  epoch: struct({ regions: list(routedRegion, MAX_REGIONS) }),
  'not-here': struct({}),
  busy: struct({ retryMs: count }),
  'not-ready': struct({}),
  'no-space': struct({}),
  quota: struct({ namespace: text(MAX_NAME_LENGTH), limit: oneOf('bytes', 'keys'), max: count }),
  'eventual-namespace': struct({}),
  'too-large': struct({}),
  'strong-namespace': struct({}),
  'mode-changes': struct({}),
  'future-version': struct({}),
})

const quotaUsage: Schema<QuotaUsage> = struct({ max: count, used: count })

/** `undetermined`: the write is in a Raft log, and this peer cannot tell whether it will commit. */
export type RegionWriteError = RegionError | { readonly reason: 'undetermined' }

const optionalError = optional(regionError)

export const writeError: Schema<RegionWriteError> = {
  encode: (error) => optionalError.encode(error.reason === 'undetermined' ? undefined : error),
  decode: (value) => optionalError.decode(value) ?? { reason: 'undetermined' },
}

export const quota: Schema<Quota> = struct({
  namespace,
  name: text(MAX_NAME_LENGTH),
  bytes: quotaUsage,
  keys: quotaUsage,
})

export const operatorStep: Schema<OperatorStep> = union('type', {
  'add-learner': struct({ peer, store: node, incarnation }),
  switch: struct({ promote: list(peer, MAX_PEERS), demote: list(peer, MAX_PEERS) }),
  remove: struct({ peer }),
  transfer: struct({ to: peer }),
  split: struct({ keys: list(key, MAX_SPLIT_PARTS), children: list(splitIds, MAX_SPLIT_PARTS) }),
  'prepare-merge': struct({ target: descriptor }),
  'commit-merge': struct({ source: descriptor }),
  'refuse-merge': struct({}),
  'rollback-merge': struct({}),
  mode: struct({
    step: oneOf('seal', 'unseal', 'convert'),
    mode: oneOf('strong', 'eventual'),
    modeEpoch: count,
    lostPeers: list(peer, MAX_PEERS),
  }),
})

export const regionMode: Schema<RegionMode> = struct({
  mode: oneOf('strong', 'eventual'),
  epoch: count,
  sealed: bool,
})

export const eventualStatus: Schema<EventualStatus> = struct({
  mode: regionMode,
  synced: bool,
  lagMs: count,
  peers: list(struct({ peer, lagMs: count, synced: bool }), MAX_PEERS),
})
