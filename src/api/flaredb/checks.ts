/** What a request is refused for before it costs anybody anything. */

import type { Bytes } from '../../base/bytes.ts'
import { keyText } from '../../core/chainfire/mvcc/key-text.ts'
import { MAX_EXPIRY_MS, MAX_TTL_MS } from '../../core/flaredb/region/expiry.ts'
import {
  MAX_KEY_BYTES,
  MAX_VALUE_BYTES,
  MAX_WRITE_BYTES,
} from '../../core/flaredb/region/limits.ts'
import type { Status } from '../../rpc/grpc/status.ts'
import type { RawOp, Session } from '../../rpc/proto/flaredb/v1/flaredb.ts'
import { SCAN_DEFAULT, SCAN_MAX } from './limits.ts'
import { invalid } from './statuses.ts'

type Verdict = Status | undefined

/** The key after a longest key, which a page returns as `next_key`, has one byte more. */
const BOUND_BYTES_MAX = MAX_KEY_BYTES + 1
/** Regions store the successor of a sequence as a safe integer. */
const SEQUENCE_MAX = Number.MAX_SAFE_INTEGER - 1

export function checkKey(key: Bytes): Verdict {
  if (key.length === 0) return invalid('the key is empty; give one of 1 to 8192 bytes')
  if (key.length <= MAX_KEY_BYTES) return undefined
  return invalid(`the key has ${key.length} bytes; ${MAX_KEY_BYTES} at most`)
}

export function checkKeys(keys: readonly Bytes[]): Verdict {
  for (const key of keys) {
    const refused = checkKey(key)
    if (refused) return refused
  }
  return undefined
}

export function checkValue(value: Bytes): Verdict {
  if (value.length <= MAX_VALUE_BYTES) return undefined
  return invalid(
    `the value has ${value.length} bytes; ${MAX_VALUE_BYTES} at most, so cut it into parts`,
  )
}

/** The ends of a range, which may be open. */
export function checkRange(from: Bytes, to: Bytes): Verdict {
  const longest = Math.max(from.length, to.length)
  if (longest <= BOUND_BYTES_MAX) return undefined
  return invalid(`an end of the range has ${longest} bytes; ${BOUND_BYTES_MAX} at most`)
}

export function checkLifetime(ttlMs: bigint, expiresMs = 0n): Verdict {
  if (ttlMs > MAX_TTL_MS) return invalid(`ttl_ms is ${ttlMs}; ${MAX_TTL_MS} (285 years) at most`)
  if (expiresMs > MAX_EXPIRY_MS) {
    return invalid(`expires_ms is ${expiresMs}; ${MAX_EXPIRY_MS} (the year 9999) at most`)
  }
  return ttlMs === 0n || expiresMs === 0n
    ? undefined
    : invalid('set ttl_ms or expires_ms, not both')
}

export function checkLifetimes(ops: readonly RawOp[]): Verdict {
  for (const { ttlMs, expiresMs } of ops) {
    const refused = checkLifetime(ttlMs, expiresMs)
    if (refused) return refused
  }
  return undefined
}

export function checkSession(session: Session | undefined): Verdict {
  if (session === undefined) return undefined
  const { sequence, answeredBelow } = session
  if (session.session === 0n) return invalid('session is 0; use a timestamp, or send no session')
  if (sequence > SEQUENCE_MAX) return invalid(`sequence is ${sequence}; ${SEQUENCE_MAX} at most`)
  if (answeredBelow <= sequence) return undefined
  return invalid(`answered_below is ${answeredBelow}; it must not exceed sequence, ${sequence}`)
}

/** Protobuf's enums are open: a number without a name must not be taken for the default. */
export function checkEnum(field: string, value: number, names: Record<string, number>): Verdict {
  if (Object.values(names).includes(value)) return undefined
  return invalid(`${field} is ${value}; use one of ${Object.keys(names).join(', ')}`)
}

export function checkCount(what: string, count: number, most: number): Verdict {
  if (count === 0) return invalid(`there are no ${what}; give at least one`)
  return count <= most ? undefined : invalid(`${count} ${what} are too many; ${most} at most`)
}

interface Written {
  readonly key: Bytes
  readonly value: Bytes
}

/** All that one call writes: each key and value, no key twice, and the size as a whole. */
export function checkWrites(what: string, writes: readonly Written[], most: number): Verdict {
  const counted = checkCount(what, writes.length, most)
  if (counted) return counted
  const seen = new Set<string>()
  let bytes = 0
  for (const { key, value } of writes) {
    const refused = checkKey(key) ?? checkValue(value)
    if (refused) return refused
    const text = keyText(key)
    if (seen.has(text)) return invalid(`the key ${shown(key)} is written twice`)
    seen.add(text)
    bytes += key.length + value.length
  }
  if (bytes <= MAX_WRITE_BYTES) return undefined
  return invalid(`${what} of ${bytes} bytes are too many; ${MAX_WRITE_BYTES} at most in one call`)
}

export function scanLimit(limit: number): number | Status {
  if (limit > SCAN_MAX) return invalid(`a limit of ${limit} is too high; ${SCAN_MAX} at most`)
  return limit === 0 ? SCAN_DEFAULT : limit
}

/** A key for people's eyes. */
export const shown = (key: Bytes): string =>
  JSON.stringify(new TextDecoder().decode(key.slice(0, 64)))
