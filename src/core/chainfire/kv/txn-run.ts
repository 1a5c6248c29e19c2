import { unreachable } from '../../../base/assert.ts'
import { type KeySpan, spanContains, spanOf } from '../mvcc/key-span.ts'
import { keyText } from '../mvcc/key-text.ts'
import { allHold, type CompareState } from './compare.ts'
import type {
  DeleteRangeRequest,
  KvError,
  PutRequest,
  RangeRequest,
  ResponseOp,
  TxnRequest,
  TxnResponse,
} from './types.ts'
import type { Writing } from './writing.ts'

/** The branches that a transaction and its nested transactions take, like etcd's `txnPath`. */
export interface ChosenTxn {
  readonly succeeded: boolean
  readonly ops: readonly ChosenOp[]
}

type ChosenOp =
  | { readonly op: 'range'; readonly request: RangeRequest }
  | { readonly op: 'put'; readonly request: PutRequest }
  | { readonly op: 'delete-range'; readonly request: DeleteRangeRequest }
  | { readonly op: 'txn'; readonly chosen: ChosenTxn }

export interface TxnState extends CompareState {
  readonly revision: number
  readonly compactRevision: number
}

/** Evaluates the compares of all levels against the state before the transaction. */
export function chooseTxn(request: TxnRequest, state: CompareState): ChosenTxn {
  const succeeded = allHold(request.compare, state)
  const branch = succeeded ? request.success : request.failure
  const ops = branch.map(
    (op): ChosenOp => (op.op === 'txn' ? { op: 'txn', chosen: chooseTxn(op.request, state) } : op),
  )
  return { succeeded, ops }
}

/**
 * Returns the error of the first operation on the path that would fail. `deleted` collects the
 * ranges that earlier operations will delete. Only deletes can invalidate the precondition of a
 * later operation: leases and the compact revision do not change inside a transaction.
 */
export function refuseTxn(
  chosen: ChosenTxn,
  state: TxnState,
  deleted: KeySpan[] = [],
): KvError | undefined {
  for (const op of chosen.ops) {
    const error = refuseOp(op, state, deleted)
    if (error !== undefined) return error
  }
  return undefined
}

export function refusePut(
  request: PutRequest,
  state: CompareState,
  deleted?: readonly KeySpan[],
): KvError | undefined {
  if (request.lease !== 0n && !state.lessor.has(request.lease)) return 'lease-not-found'
  if (!request.ignoreValue && !request.ignoreLease) return undefined
  const key = keyText(request.key)
  if (deleted?.some((span) => spanContains(span, key))) return 'key-not-found'
  return state.index.get(key)?.alive === true ? undefined : 'key-not-found'
}

export function runTxn(chosen: ChosenTxn, writing: Writing): TxnResponse {
  const responses = chosen.ops.map((op) => runOp(op, writing))
  return { succeeded: chosen.succeeded, responses }
}

function refuseOp(op: ChosenOp, state: TxnState, deleted: KeySpan[]): KvError | undefined {
  switch (op.op) {
    case 'range':
      return refuseRange(op.request.revision, state)
    case 'put':
      return refusePut(op.request, state, deleted)
    case 'delete-range':
      deleted.push(spanOf(op.request.key, op.request.rangeEnd))
      return undefined
    case 'txn':
      return refuseTxn(op.chosen, state, deleted)
    default:
      return unreachable(op)
  }
}

/** Inside a transaction, etcd treats a negative revision as compacted. A plain range does not. */
function refuseRange(revision: number, state: TxnState): KvError | undefined {
  if (revision === 0) return undefined
  if (revision > state.revision) return 'future-revision'
  return revision < state.compactRevision ? 'compacted' : undefined
}

/** As in etcd, the header of a nested transaction has no revision. */
function runOp(op: ChosenOp, writing: Writing): ResponseOp {
  switch (op.op) {
    case 'range': {
      const response = writing.range(op.request)
      return { op: 'range', revision: writing.revision, response }
    }
    case 'put': {
      const response = writing.put(op.request)
      return { op: 'put', revision: writing.revision, response }
    }
    case 'delete-range': {
      const response = writing.deleteRange(op.request)
      return { op: 'delete-range', revision: writing.revision, response }
    }
    case 'txn':
      return { op: 'txn', revision: 0, response: runTxn(op.chosen, writing) }
    default:
      return unreachable(op)
  }
}
