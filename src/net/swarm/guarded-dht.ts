/**
 * A hyperdht node that never dials for an unauthenticated peer. hyperdht connects to any relay that the other side of a Noise
 * handshake names (hyperdht issue 296), and the reply from that relay can name the next one.
 */

import DHT from 'hyperdht'
import type { ConnectOptions, SecretStream } from './hyperswarm-types.ts'

export class GuardedDht extends DHT {
  /** Plasma's own calls have options. hyperdht's calls for a relay have none, and end before they send a packet. */
  override connect(publicKey: Buffer, options?: ConnectOptions): SecretStream {
    const stream = super.connect(publicKey, options ?? {})
    if (options === undefined) stream.destroy()
    return stream
  }
}
