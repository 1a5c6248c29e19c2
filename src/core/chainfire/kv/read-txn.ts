/**
 * Read-only transactions, which bypass the Raft log. The branch is chosen as during apply, and its
 * ranges are then scanned incrementally at one pinned revision.
 */

import { must } from '../../../base/assert.ts'
import type { Pins } from '../mvcc/compaction.ts'
import type { KeyIndex, RevisionId } from '../mvcc/key-index.ts'
import type { TxnPath } from './apply.ts'
import { RangeScan, type ReadScan } from './range.ts'
import type { KeyValue, RequestOp, ResponseOp, TxnRequest, TxnResponse } from './types.ts'

/**
 * Whether both branches contain only ranges. As in etcd, a nested transaction counts as a write.
 */
export function isReadOnly(request: TxnRequest): boolean {
  const isRange = ({ op }: RequestOp): boolean => op === 'range'
  return request.success.every(isRange) && request.failure.every(isRange)
}

/** Whether a transaction is read-only and may be served from local, possibly stale, state. */
export function isSerializable(request: TxnRequest): boolean {
  const isLocal = (op: RequestOp): boolean => op.op === 'range' && op.request.serializable
  return request.success.every(isLocal) && request.failure.every(isLocal)
}

export class TxnScan implements ReadScan<TxnResponse> {
  readonly #succeeded: boolean
  readonly #revision: number
  readonly #scans: readonly RangeScan[]

  /** `path` must have passed `checkTxnPath` at `revision`. */
  constructor(path: TxnPath, index: KeyIndex, revision: number, pins: Pins) {
    this.#succeeded = path.succeeded
    this.#revision = revision
    this.#scans = path.ops.map((op) => {
      const { request } = must(
        op.op === 'range' ? op : undefined,
        'a read-only transaction contains only ranges',
      )
      return new RangeScan(index, request, request.revision > 0 ? request.revision : revision, pins)
    })
  }

  get done(): boolean {
    return this.#scans.every((scan) => scan.done)
  }

  /** Divides `maxKeys` among the ranges. */
  step(maxKeys: number): boolean {
    const share = Math.ceil(maxKeys / this.#scans.length)
    for (const scan of this.#scans) scan.step(share)
    return this.done
  }

  get rows(): readonly RevisionId[] {
    return this.#scans.flatMap((scan) => scan.rows)
  }

  finish(values: readonly KeyValue[]): TxnResponse {
    let offset = 0
    const responses = this.#scans.map((scan): ResponseOp => {
      const rangeValues = values.slice(offset, offset + scan.rows.length)
      offset += rangeValues.length
      return { op: 'range', revision: this.#revision, response: scan.finish(rangeValues) }
    })
    return { succeeded: this.#succeeded, responses }
  }

  release(): void {
    for (const scan of this.#scans) scan.release()
  }
}
