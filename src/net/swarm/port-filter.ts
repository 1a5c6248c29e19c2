/**
 * Decides which datagrams on the link port reach hyperdht (docs/internals/links.md 5.1).
 *
 * A DHT node forwards packets, stores records and dials out for anyone who asks (hyperdht issue 296), and has no
 * option to stop that. The links need only handshakes that come straight from the dialer, so all else is dropped.
 * If an upgrade changes the packet format, nothing passes and every link test fails.
 */

import type { Bytes } from '../../base/bytes.ts'

const REQUEST = 0x03
const RESPONSE = 0x13
/** Type, flags, transaction ID and the receiver's address. */
const HEADER_BYTES = 10
const TARGET_BYTES = 32

// The flags must match exactly. That excludes a node ID, which would put the sender into the routing table, and a
// list of other nodes to query.
const INTERNAL = 0x04
const WITH_TARGET_AND_VALUE = 0x18
const WITH_VALUE = 0x10

/** Both `PING` among the internal commands and `PEER_HANDSHAKE` among the others. */
const FIRST_COMMAND = 0
const FROM_CLIENT = 0
const REPLY = 4

/** A `request` costs CPU and memory. A `reply` is ignored unless this node asked for it. */
export function classifyDatagram(datagram: Bytes): 'request' | 'reply' | 'drop' {
  const [type, flags] = datagram
  if (type === RESPONSE && flags === WITH_VALUE) {
    return isDirectHandshake(datagram, HEADER_BYTES, REPLY) ? 'reply' : 'drop'
  }
  if (type !== REQUEST || datagram[HEADER_BYTES] !== FIRST_COMMAND) return 'drop'
  if (flags === INTERNAL) return 'request'
  const valueOffset = HEADER_BYTES + 1 + TARGET_BYTES
  return flags === WITH_TARGET_AND_VALUE && isDirectHandshake(datagram, valueOffset, FROM_CLIENT)
    ? 'request'
    : 'drop'
}

/** Whether the value at `offset` is a handshake of this mode that names no third address. */
function isDirectHandshake(datagram: Bytes, offset: number, mode: number): boolean {
  // The value's length takes one byte, or two after the marker 0xfd.
  const first = datagram[offset] ?? 0xff
  if (first > 0xfd) return false
  const start = offset + (first === 0xfd ? 3 : 1)
  return datagram[start] === 0 && datagram[start + 1] === mode
}

/** hyperdht remembers a handshake for 10 s, so this also bounds memory. */
export const MAX_REQUESTS_PER_SECOND = 100
/** So that one host cannot keep out joiners, and members whose address has changed. */
export const MAX_REQUESTS_PER_HOST = 25

/** Counts requests in windows of one second. */
export class RequestBudget {
  #windowStartMs = Number.NEGATIVE_INFINITY
  #used = 0
  readonly #usedByHost = new Map<string, number>()

  /** Without `host`, only the total is limited. */
  take(nowMs: number, host?: string): boolean {
    if (nowMs - this.#windowStartMs >= 1_000) {
      this.#windowStartMs = nowMs
      this.#used = 0
      this.#usedByHost.clear()
    }
    if (this.#used === MAX_REQUESTS_PER_SECOND) return false
    if (host !== undefined) {
      const used = this.#usedByHost.get(host) ?? 0
      if (used === MAX_REQUESTS_PER_HOST) return false
      this.#usedByHost.set(host, used + 1)
    }
    this.#used++
    return true
  }
}
