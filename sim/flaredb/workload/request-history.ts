/** The history of the FlareDB requests with random options. Keys and values are text. */

import type {
  BatchPart,
  CommitResult,
  Outcome,
  RegionDigests,
} from '../../../src/api/flaredb/router/async-router.ts'

/** An empty `to` is unbounded. */
export interface TextRange {
  readonly from: string
  readonly to: string
}

export interface TextRow {
  readonly key: string
  /** Undefined for the change of a delete. */
  readonly value: string | undefined
  readonly version: bigint
  readonly expiryMs: number
}

export interface TextOp {
  readonly key: string
  readonly action: 'put' | 'insert' | 'delete' | 'lock'
  /** Unique in a run. */
  readonly value: string
  readonly ttlMs?: number
  readonly expiryMs?: number | undefined
  readonly expect?: bigint | undefined
}

interface Requests {
  batch: [{ ops: readonly TextOp[] }, readonly BatchPart[]]
  txn: [{ ops: readonly TextOp[] }, CommitResult]
  'delete-range': [TextRange & { limit: number }, { keys: number; next: string | undefined }]
  get: [{ keys: readonly string[]; readTs: bigint }, readonly TextRow[]]
  scan: [
    TextRange & { limit: number; reverse: boolean; keysOnly: boolean; readTs: bigint },
    { rows: readonly TextRow[]; next: string | undefined },
  ]
  checksum: [TextRange & { readTs: bigint }, { rows: number; bytes: number; hash: bigint }]
  /** Reads the changes after `readTs`, up to the present. */
  watch: [
    TextRange & { readTs: bigint; keysOnly: boolean; previous: boolean },
    { resolved: bigint; changes: readonly (TextRow & { previous: TextRow | undefined })[] },
  ]
  digest: [{ region: number }, RegionDigests]
  /** Sets a quota that the namespace exceeds, or lifts it. */
  quota: [{ limit: 'bytes' | 'keys' | 'none' }, unknown]
}

export type RequestType = keyof Requests
export type Arguments<T extends RequestType> = Readonly<Requests[T][0]>
export type Result<T extends RequestType> = Readonly<Requests[T][1]>

export type RequestCall<T extends RequestType = RequestType> = {
  [Type in T]: Arguments<Type> & {
    readonly type: Type
    readonly client: string
    readonly invokeUs: number
    returnUs: number | undefined
    /** A timestamp from just before the call. */
    readonly startTs: bigint
    outcome: Outcome<Result<Type>> | undefined
  }
}[T]
