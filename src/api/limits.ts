/** Limits on client requests and connections, with etcd's defaults. */

export interface DoorLimits {
  /**
   * The largest proposal. The transport accepts `ENVELOPE_BYTES` more, so that the client gets
   * etcd's error.
   */
  readonly maxRequestBytes: number
  /** Maximum operations in one list of a transaction, including nested ones. */
  readonly maxTxnOps: number
  /** Shorter TTLs are raised to this. */
  readonly minLeaseSeconds: number
  /** Maximum responses in flight on one watch stream. */
  readonly watchWindow: number
  readonly maxConcurrentStreams: number
  /** Per thread. */
  readonly maxConnections: number
  /** Calls that take at least this long are logged. 0 disables the logging. */
  readonly slowMs: number
}

export const ETCD_LIMITS: DoorLimits = {
  maxRequestBytes: 1_572_864,
  maxTxnOps: 128,
  minLeaseSeconds: 2,
  watchWindow: 128,
  maxConcurrentStreams: 4_294_967_295,
  maxConnections: Number.POSITIVE_INFINITY,
  slowMs: 500,
}

export const ENVELOPE_BYTES = 512 * 1024
