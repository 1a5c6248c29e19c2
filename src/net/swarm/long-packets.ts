/**
 * Packets of 2 KiB where the path takes them: on loopback, and with jumbo frames. A packet costs by far more than its bytes;
 * udx reads such ones, but its own search for the path's MTU ends at Ethernet's. From there this goes on as RFC 8899 does,
 * with a probe that carries no data and may be lost.
 *
 * Promises: packets grow only after one of that length has arrived. A path that narrows later falls silent, and the next
 * stream probes anew. This looks behind the documented face of udx, whose MTU can only be read: streams of any other version
 * than the one that we depend on are left alone.
 */

import binding from 'udx-native/binding.js'
import UdxStream from 'udx-native/lib/stream.js'
import type { SecretStream } from './stack.ts'

const ETHERNET_MTU = 1500
/** All that udx reads at once. */
export const LONG_MTU = 2048
/** Of IPv4, UDP and udx; nonce and tag of the encryption. */
const HEAD_BYTES = 20 + 8 + 20 + 24
const PROBE = Buffer.alloc(LONG_MTU - HEAD_BYTES)
const ARRIVED = Buffer.alloc(1)
const PROBES = 3

export class LongPackets {
  readonly #stream: SecretStream
  #probes = 0

  /** Answers the other end's probes. */
  constructor(stream: SecretStream) {
    this.#stream = stream
    stream.on('message', ({ length }) => {
      if (length === PROBE.length) stream.trySend(ARRIVED)
      else if (length === ARRIVED.length) this.#lengthen()
    })
  }

  /** With each frame: the first few after udx's own search bring a probe. */
  probe(): void {
    if (this.#probes === PROBES || this.#searched === undefined) return
    this.#probes++
    this.#stream.trySend(PROBE)
  }

  #lengthen(): void {
    const raw = this.#searched
    if (raw) raw._view16[binding.offsetof_udx_stream_t_mtu / 2] = LONG_MTU
  }

  /** Once its own search is at the end: until then it pads packets, and sets the MTU itself. */
  get #searched(): UdxStream | undefined {
    const raw = this.#stream.rawStream
    return raw instanceof UdxStream && raw.mtu === ETHERNET_MTU ? raw : undefined
  }
}
