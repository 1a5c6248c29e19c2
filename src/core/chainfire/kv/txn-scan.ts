/**
 * Read-only transactions, which bypass the Raft log. The branch is chosen as during apply, and its
 * ranges are then scanned incrementally at one pinned revision.
 */

import { must } from '../../../base/assert.ts'
import type { KeyIndex } from '../mvcc/key-index.ts'
import type { Pins } from '../mvcc/pins.ts'
import type { RevisionId } from '../mvcc/revision.ts'
import { RangeScan, type ReadScan } from './range-scan.ts'
import type { ChosenTxn } from './txn-run.ts'
import type { KeyValue, RequestOp, ResponseOp, TxnRequest, TxnResponse } from './types.ts'

/**
 * Whether both branches contain only ranges. As in etcd, a nested transaction counts as a write.
 */
export function onlyReads(request: TxnRequest): boolean {
  const reads = ({ op }: RequestOp): boolean => op === 'range'
  return request.success.every(reads) && request.failure.every(reads)
}

/** Whether a transaction is read-only and may be served from local, possibly stale, state. */
export function isSerializable(request: TxnRequest): boolean {
  const local = (op: RequestOp): boolean => op.op === 'range' && op.request.serializable
  return request.success.every(local) && request.failure.every(local)
}

export class TxnScan implements ReadScan<TxnResponse> {
  readonly #succeeded: boolean
  readonly #revision: number
  readonly #scans: readonly RangeScan[]

  /** `path` must have passed `checkTxnPath` at `revision`. */
  constructor(chosen: ChosenTxn, index: KeyIndex, revision: number, pins: Pins) {
    this.#succeeded = chosen.succeeded
    this.#revision = revision
    this.#scans = chosen.ops.map((op) => {
      const { request } = must(op.op === 'range' ? op : undefined, 'a read-only transaction contains only ranges')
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
    let from = 0
    const responses = this.#scans.map((scan): ResponseOp => {
      const own = values.slice(from, from + scan.rows.length)
      from += own.length
      return { op: 'range', revision: this.#revision, response: scan.finish(own) }
    })
    return { succeeded: this.#succeeded, responses }
  }

  release(): void {
    for (const scan of this.#scans) scan.release()
  }
}
