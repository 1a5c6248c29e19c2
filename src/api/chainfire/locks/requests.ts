/** The key-value requests from which locks and elections are built. */

import { type Bytes, concatBytes, EMPTY } from '../../../base/bytes.ts'
import { plainRange } from '../../../core/chainfire/kv/results.ts'
import type {
  Compare,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from '../../../core/chainfire/kv/types.ts'

export interface Span {
  readonly key: Bytes
  readonly rangeEnd: Bytes
}

/** One life of a key. A key that is deleted and created again is another candidate. */
export interface Candidate {
  readonly key: Bytes
  readonly createRevision: number
}

const ascii = (text: string): Bytes => new TextEncoder().encode(text)

export const single = (key: Bytes): Span => ({ key, rangeEnd: EMPTY })

/** The keys under `NAME/`. */
export const queueOf = (name: Bytes): Span => ({
  key: concatBytes(name, ascii('/')),
  rangeEnd: concatBytes(name, ascii('0')),
})

export const keyOf = (name: Bytes, lease: bigint): Bytes =>
  concatBytes(name, ascii(`/${lease.toString(16)}`))

const rangeOf = ({ key, rangeEnd }: Span): RangeRequest => ({
  ...plainRange(key, rangeEnd),
  limit: 1,
})

/** The revisions of one key. */
export const revisionsOf = (key: Bytes): RangeRequest => ({
  ...rangeOf(single(key)),
  keysOnly: true,
})

export const oldestIn = (queue: Span): RangeRequest => ({
  ...rangeOf(queue),
  sortTarget: 'create',
  sortOrder: 'ascend',
})

/** The newest key that is older than the candidate. */
export const predecessorIn = (queue: Span, { createRevision }: Candidate): RangeRequest => ({
  ...oldestIn(queue),
  sortOrder: 'descend',
  keysOnly: true,
  maxCreateRevision: createRevision - 1,
})

export const read = (request: RangeRequest): RequestOp => ({ op: 'range', request })

export const put = (key: Bytes, value: Bytes, lease: bigint): RequestOp => ({
  op: 'put',
  request: { key, value, lease, prevKv: false, ignoreValue: false, ignoreLease: false },
})

const remove = (key: Bytes): RequestOp => ({
  op: 'delete-range',
  request: { ...single(key), prevKv: false },
})

/** Writes the key again, which changes only its modification revision and version. */
export const touch = (key: Bytes): RequestOp => ({
  op: 'put',
  request: { key, value: EMPTY, lease: 0n, prevKv: false, ignoreValue: true, ignoreLease: true },
})

const ifRevision = (
  key: Bytes,
  operand: Compare['operand'],
  success: readonly RequestOp[],
  failure: readonly RequestOp[] = [],
): TxnRequest => ({ compare: [{ ...single(key), result: 'equal', operand }], success, failure })

/** Runs `success` if the candidate's key still exists. */
export const ifCreatedAt = (
  { key, createRevision }: Candidate,
  success: readonly RequestOp[],
  failure?: readonly RequestOp[],
): TxnRequest => ifRevision(key, { target: 'create', value: createRevision }, success, failure)

/** Runs `success` unless the key was written after `modRevision`. */
export const ifModifiedAt = (
  key: Bytes,
  modRevision: number,
  success: readonly RequestOp[],
): TxnRequest => ifRevision(key, { target: 'mod', value: modRevision }, success)

/** Deletes the key unless it was written after `modRevision`. */
export const removalOf = (key: Bytes, modRevision: number): TxnRequest =>
  ifModifiedAt(key, modRevision, [remove(key)])
