/** Classifies transactions. Those that only read bypass the Raft log. */

import type { RequestOp, TxnRequest } from './types.ts'

/**
 * Whether both branches contain only ranges. As in etcd, a nested transaction counts as a write.
 */
export function isReadOnly(request: TxnRequest): boolean {
  const isRange = ({ op }: RequestOp): boolean => op === 'range'
  return request.success.every(isRange) && request.failure.every(isRange)
}

/**
 * Whether a transaction is read-only and may be served from local, possibly stale, state. One that only
 * compares has not asked for that, although etcd serves it so.
 */
export function isSerializable(request: TxnRequest): boolean {
  const isLocal = (op: RequestOp): boolean => op.op === 'range' && op.request.serializable
  const ops = [...request.success, ...request.failure]
  return ops.length > 0 && ops.every(isLocal)
}
