/** Wire schemas for Chainfire's values: key-value pairs, requests and results. */

import {
  bool,
  bytes,
  count,
  type Infer,
  id,
  int,
  list,
  oneOf,
  optional,
  recursive,
  type Schema,
  struct,
  text,
  union,
} from '../../base/schema.ts'
import { MAX_ALARMS_PER_TYPE } from '../../core/chainfire/kv/alarms.ts'
import { MAX_IMPORT_ITEMS } from '../../core/chainfire/kv/import.ts'
import type { Result } from '../../core/chainfire/kv/results.ts'
import type {
  Alarm,
  Command,
  CommandResult,
  Compare,
  DeleteRangeRequest,
  DeleteRangeResponse,
  Event,
  ImportState,
  ImportStep,
  KeyValue,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  RequestOp,
  ResponseOp,
  TxnRequest,
  TxnResponse,
} from '../../core/chainfire/kv/types.ts'
import type { RevisionId } from '../../core/chainfire/mvcc/key-index.ts'
import type { WatchEvent } from '../../core/chainfire/watch/types.ts'

/** Bounds any one field. The API limits a complete request to 1.5 MiB. */
const MAX_FIELD_BYTES = 2 * 1024 * 1024
const MAX_ROWS = 1 << 24
const MAX_TXN_OPS = 4096
const MAX_TXN_DEPTH = 64

/** The store's revision and the Raft term at the time of a reply. */
export const header = struct({ revision: count, term: count })
export type RevisionHeader = Infer<typeof header>

/** Why a request was not served. With `leader-changed` or a timeout, a write may still take effect. */
export const rejectionReason = oneOf(
  'no-leader',
  'overloaded',
  'no-space',
  'corrupt',
  'stopping',
  'leader-changed',
  'timeout',
  'timeout-leader-failed',
  'timeout-disconnected',
  'response-too-large',
)
export type RejectionReason = Infer<typeof rejectionReason>

export const key = bytes(MAX_FIELD_BYTES)
const value = bytes(MAX_FIELD_BYTES)

export const leaseOwner = text(4096)

export const keyValue: Schema<KeyValue> = struct({
  key,
  value,
  createRevision: count,
  modRevision: count,
  version: count,
  lease: id,
})

export const event: Schema<Event> = struct({
  type: oneOf('put', 'delete'),
  kv: keyValue,
  previousRevision: count,
})

export const revisionId: Schema<RevisionId> = struct({ main: count, sub: count })

export const watchEvent: Schema<WatchEvent> = struct({
  type: oneOf('put', 'delete'),
  kv: keyValue,
  previousRevision: count,
  sub: count,
  prevKv: optional(keyValue),
})

export const rangeRequest: Schema<RangeRequest> = struct({
  key,
  rangeEnd: key,
  limit: int,
  revision: int,
  sortOrder: oneOf('none', 'ascend', 'descend'),
  sortTarget: oneOf('key', 'version', 'create', 'mod', 'value'),
  keysOnly: bool,
  countOnly: bool,
  minModRevision: int,
  maxModRevision: int,
  minCreateRevision: int,
  maxCreateRevision: int,
  serializable: bool,
})

const putRequest: Schema<PutRequest> = struct({
  key,
  value,
  lease: id,
  prevKv: bool,
  ignoreValue: bool,
  ignoreLease: bool,
})

const deleteRequest: Schema<DeleteRangeRequest> = struct({ key, rangeEnd: key, prevKv: bool })

const operand = union('target', {
  version: struct({ value: int }),
  create: struct({ value: int }),
  mod: struct({ value: int }),
  lease: struct({ value: id }),
  value: struct({ value }),
})

const compare: Schema<Compare> = struct({
  key,
  rangeEnd: key,
  result: oneOf('equal', 'greater', 'less', 'not-equal'),
  operand: operand as Schema<Compare['operand']>,
})

export const txnRequest: Schema<TxnRequest> = recursive<TxnRequest>(MAX_TXN_DEPTH, (inner) => {
  const op = union('op', {
    range: struct({ request: rangeRequest }),
    put: struct({ request: putRequest }),
    'delete-range': struct({ request: deleteRequest }),
    txn: struct({ request: inner }),
  }) as Schema<RequestOp>
  return struct({
    compare: list(compare, MAX_TXN_OPS),
    success: list(op, MAX_TXN_OPS),
    failure: list(op, MAX_TXN_OPS),
  })
})

const revokeGuard = struct({
  owner: leaseOwner,
  deletable: list(struct({ key, rangeEnd: key }), MAX_ROWS),
})

export const MAX_ALARMS = 2 * MAX_ALARMS_PER_TYPE
export const alarmType = oneOf('NOSPACE', 'CORRUPT')
const alarm: Schema<Alarm> = struct({ type: alarmType, member: id })
export const alarms = list(alarm, MAX_ALARMS)

const importStep: Schema<ImportStep> = union('type', {
  status: struct({}),
  start: struct({ source: id, run: id, previousRun: id }),
  copy: struct({
    run: id,
    sequence: count,
    leases: list(struct({ id, ttl: count }), MAX_IMPORT_ITEMS),
    changes: list(keyValue, MAX_IMPORT_ITEMS),
    endedLeases: list(id, MAX_IMPORT_ITEMS),
    revision: count,
    verifiedRevision: count,
  }),
  end: struct({ run: id, sequence: count, revision: count, phase: oneOf('finished', 'aborted') }),
})

const importState: Schema<ImportState> = struct({
  phase: oneOf('running', 'finished', 'aborted'),
  source: id,
  run: id,
  sequence: count,
  pendingChanges: count,
  verifiedRevision: count,
  rejectedWrites: count,
})

/** Also the format of a command in the Raft log. Decoded keys and values are views of the entry. */
export const command: Schema<Command> = union('op', {
  put: struct({ request: putRequest }),
  'delete-range': struct({ request: deleteRequest }),
  txn: struct({
    request: txnRequest,
    guards: optional(list(struct({ id, owner: leaseOwner }), MAX_ROWS)),
  }),
  compact: struct({ revision: int }),
  'lease-grant': struct({ id, ttl: count, owner: optional(leaseOwner) }),
  'lease-revoke': struct({ id, term: count, grantIndex: count, guard: optional(revokeGuard) }),
  'lease-checkpoint': struct({
    term: count,
    remaining: list(struct({ id, grantIndex: count, seconds: count }), MAX_TXN_OPS),
  }),
  import: struct({ step: importStep }),
  alarm: struct({ action: oneOf('activate', 'deactivate'), alarm }),
  'hash-check': struct({}),
})

const rangeResponse: Schema<RangeResponse> = struct({
  kvs: list(keyValue, MAX_ROWS),
  more: bool,
  count,
})

const putResponse: Schema<PutResponse> = struct({ prevKv: optional(keyValue) })

const deleteResponse: Schema<DeleteRangeResponse> = struct({
  deleted: count,
  prevKvs: list(keyValue, MAX_ROWS),
})

const txnResponse: Schema<TxnResponse> = recursive<TxnResponse>(MAX_TXN_DEPTH, (inner) => {
  const op = union('op', {
    range: struct({ revision: count, response: rangeResponse }),
    put: struct({ revision: count, response: putResponse }),
    'delete-range': struct({ revision: count, response: deleteResponse }),
    txn: struct({ revision: count, response: inner }),
  }) as Schema<ResponseOp>
  return struct({ succeeded: bool, responses: list(op, MAX_TXN_OPS) })
})

const kvError = oneOf(
  'compacted',
  'future-revision',
  'lease-not-found',
  'lease-exists',
  'key-not-found',
  'duplicate-key',
  'stale-revoke',
  'lease-changed',
  'import-running',
  'import-not-empty',
  'import-other-source',
  'import-superseded',
  'import-invalid',
  'no-space',
  'too-many-alarms',
)

const commandResults = {
  put: struct({ response: putResponse }),
  'delete-range': struct({ response: deleteResponse }),
  txn: struct({ response: txnResponse }),
  compact: struct({}),
  'lease-grant': struct({ id, ttl: count }),
  'lease-revoke': struct({}),
  'lease-checkpoint': struct({}),
  alarm: struct({ affected: alarms }),
  'hash-check': struct({}),
  error: struct({ error: kvError }),
  import: struct({ state: optional(importState), keys: count, leases: count }),
}

export const commandResult: Schema<CommandResult> = union('op', commandResults)

export const result: Schema<Result> = union('op', {
  ...commandResults,
  range: struct({ response: rangeResponse }),
})

export const kvFailure = union('type', {
  refused: struct({ reason: rejectionReason }),
  /** The state machine evaluated the request and rejected it, as every member would. */
  failed: struct({ header, error: kvError }),
})
export type KvFailure = Infer<typeof kvFailure>

export const refused = (reason: RejectionReason): KvFailure => ({ type: 'refused', reason })
