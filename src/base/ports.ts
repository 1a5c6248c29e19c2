/**
 * Interfaces to the environment: time, randomness, logging and metrics. The simulator supplies its
 * own implementations.
 */

import type { Bytes } from './bytes.ts'

export interface Clock {
  /** Integer milliseconds since an arbitrary point. Never decreases. */
  monotonicMs(): number
  /** Unix time in integer milliseconds. It may jump in either direction. */
  wallMs(): number
}

export interface Random {
  /** Returns an integer in [0, bound). `bound` must be between 1 and 2^32. */
  below(bound: number): number
}

/** Returns cryptographically secure random bytes. */
export type RandomBytes = (length: number) => Bytes

export type LogLevel = 'debug' | 'info' | 'warn' | 'error'
/** A subset of pino's logger interface. */
export type Log = Readonly<Record<LogLevel, (fields: object, message: string) => void>>

const discard = (): void => {}
export const NOOP_LOG: Log = { debug: discard, info: discard, warn: discard, error: discard }

/** Records metrics under their Prometheus names. */
export interface Meter {
  /** Adds to a counter. */
  count(name: string, amount?: number): void
  /** Sets a gauge. NaN removes it. */
  gauge(name: string, value: number): void
  /** Adds a sample to a histogram, in the unit that ends its name (`_seconds`, `_bytes`). */
  observe(name: string, value: number): void
}

export const NOOP_METER: Meter = { count() {}, gauge() {}, observe() {} }

/** Returns the 32-byte SHA-256 hash. */
export type Digest = (bytes: Bytes) => Bytes

/** An Ed25519 key pair. */
export interface Signer {
  readonly publicKey: Bytes
  sign(bytes: Bytes): Bytes
}

export type VerifySignature = (publicKey: Bytes, bytes: Bytes, signature: Bytes) => boolean
