/** When a written key expires. */

/** 285 years, as for etcd's leases. */
export const TTL_MS_MAX = 9_000_000_000_000
/** The end of the year 9999, the last time that RFC 3339 can express. */
export const EXPIRY_MS_MAX = 253_402_300_799_999

export interface Lifetime {
  /** Milliseconds after the write; 0: none. */
  readonly ttlMs: number
  /** Instead of a TTL: milliseconds since 1970. */
  readonly expiryMs?: number | undefined
}

/** Milliseconds since 1970; 0: never. */
export const expiryOf = ({ ttlMs, expiryMs }: Lifetime, writtenMs: number): number =>
  expiryMs ?? (ttlMs === 0 ? 0 : writtenMs + ttlMs)
