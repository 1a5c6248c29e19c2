/**
 * A hyperdht node that never dials for an unauthenticated peer. hyperdht connects to any relay that the other side of a Noise
 * handshake names (hyperdht issue 296), and the reply from that relay can name the next one.
 */

import DHT from 'hyperdht'
import { GuardedUdx } from './guarded-udx.ts'
import type { ConnectOptions, Dht, SecretStream } from './hyperswarm-types.ts'
import { admitsAtDialer } from './port-filter.ts'

export class GuardedDht extends DHT {
  /** Plasma's own calls have options. hyperdht's calls for a relay have none, and end before they send a packet. */
  override connect(publicKey: Buffer, options?: ConnectOptions): SecretStream {
    const stream = super.connect(publicKey, options ?? {})
    if (options === undefined) stream.destroy()
    return stream
  }
}

/** For a command that only dials and pings, from a port of its own. It answers no request. */
export const createDialingDht = (): Dht =>
  new GuardedDht({ bootstrap: [], ephemeral: true, udx: new GuardedUdx(admitsAtDialer) })
