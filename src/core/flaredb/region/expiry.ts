/** 285 years, as for etcd's leases. */
export const MAX_TTL_MS = 9_000_000_000_000
/** The end of the year 9999, the last time that RFC 3339 can express. */
export const MAX_EXPIRY_MS = 253_402_300_799_999

export interface Expiry {
  /** Milliseconds after the write; 0 for no TTL. */
  readonly ttlMs: number
  /** An absolute alternative to `ttlMs`, in Unix milliseconds. */
  readonly expiryMs?: number | undefined
}

/** Returns the expiry time in Unix milliseconds, or 0 for never. */
export const expiryOf = ({ ttlMs, expiryMs }: Expiry, writtenMs: number): number =>
  expiryMs ?? (ttlMs === 0 ? 0 : writtenMs + ttlMs)
