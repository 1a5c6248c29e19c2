/** Limits on client requests and connections, with etcd's defaults. */

import { DEFAULT_MAX_RESPONSE_BYTES } from '../core/chainfire/kv/slices.ts'

export interface ClientLimits {
  /**
   * The largest proposal. The transport accepts `ENVELOPE_BYTES` more, so that the client gets
   * etcd's error.
   */
  readonly maxRequestBytes: number
  /** The memory of one thread for large responses that are being built or sent. */
  readonly maxResponseBytes: number
  /** Maximum operations in one list of a transaction, including nested ones. */
  readonly maxTxnOps: number
  /** Shorter TTLs are raised to this. */
  readonly minLeaseSeconds: number
  /** The election timeout, which determines how long calls wait for a leader. */
  readonly electionMs: number
  /** A watch stream with this many unsent bytes gets no more events until its client reads. */
  readonly watchWindowBytes: number
  /** The unsent bytes of a thread's watch streams above which the slowest ones are reset. */
  readonly watchBufferBytes: number
  /** Per thread. One stream may have half of them. */
  readonly maxWatchers: number
  /** The memory of one thread for waiting `Lock`, `Campaign` and `Observe` calls. */
  readonly lockWaitBytes: number
  readonly maxConcurrentStreams: number
  /** Per thread. */
  readonly maxConnections: number
  /** Calls that take at least this long are logged. 0 disables the logging. */
  readonly slowMs: number
}

export const ETCD_LIMITS: ClientLimits = {
  maxRequestBytes: 1_572_864,
  maxResponseBytes: DEFAULT_MAX_RESPONSE_BYTES,
  maxTxnOps: 128,
  minLeaseSeconds: 2,
  electionMs: 1_000,
  watchWindowBytes: 512 * 1024,
  watchBufferBytes: 128 * 1024 * 1024,
  maxWatchers: 500_000,
  lockWaitBytes: 128 * 1024 * 1024,
  maxConcurrentStreams: 4_294_967_295,
  maxConnections: Number.POSITIVE_INFINITY,
  slowMs: 500,
}

export const ENVELOPE_BYTES = 512 * 1024

const MAX_SAFE = BigInt(Number.MAX_SAFE_INTEGER)

/**
 * Clamps to the safe integers. No revision or count gets that large, so comparisons stay correct.
 */
export function toNumber(value: bigint): number {
  if (value > MAX_SAFE) return Number.MAX_SAFE_INTEGER
  return value < -MAX_SAFE ? -Number.MAX_SAFE_INTEGER : Number(value)
}
