/**
 * Finds and connects members through a DHT outside the cluster, for clusters without a reachable member
 * (docs/internals/links.md 5.5). It has sockets of its own, and hyperdht punches the holes. It stores no records.
 */

import { Dialer, Servers } from './endpoint.ts'
import { GuardedDht } from './guarded-dht.ts'
import { GuardedUdx } from './guarded-udx.ts'
import type { Dht, DhtServer, KeyPair, SecretStream, ServerOptions } from './hyperswarm-types.ts'
import type { Lane } from './lane.ts'
import { createDhtClientFilter } from './port-filter.ts'

/** A lookup and a hole punch. */
const DIAL_TIMEOUT_MS = 10_000
/** Anyone who stores a topic's records can add keys to it. */
const MAX_KEYS_PER_LOOKUP = 64

/** Refuses handshakes that name a relay: hyperdht would never free their streams. */
class ClientDht extends GuardedDht {
  // hyperswarm's own `firewall` option would remember every refused key.
  override createServer(
    options?: ServerOptions,
    onConnection?: (stream: SecretStream) => void,
  ): DhtServer {
    const firewall: ServerOptions['firewall'] = (key, payload) =>
      Boolean(payload.relayThrough) || options?.firewall?.(key, payload) === true
    return super.createServer({ ...options, firewall }, onConnection)
  }
}

export class OutsideDht {
  readonly servers: Servers
  readonly #dht: Dht
  readonly #dialer: Dialer

  /** `bootstrap` has `host:port` entries. `host` is the address to bind. */
  constructor(
    bootstrap: 'public' | readonly string[],
    host: string,
    onStream: ConstructorParameters<typeof Servers>[1],
  ) {
    const dht = new ClientDht({
      host,
      ephemeral: true,
      udx: new GuardedUdx(createDhtClientFilter()),
      ...(bootstrap !== 'public' && { bootstrap }),
    })
    this.#dht = dht
    this.servers = new Servers(dht, onStream)
    this.#dialer = new Dialer(dht, { type: 'dht' }, DIAL_TIMEOUT_MS)
  }

  /** Resolves to undefined on failure; never rejects. */
  dial(publicKey: Buffer, keyPair: KeyPair): Promise<Lane | undefined> {
    return this.#dialer.dial(publicKey, keyPair, [])
  }

  /** Reports each key that is announced under the topic, in hex. Never rejects. */
  async lookup(topic: Buffer, onKey: (publicKey: string) => void): Promise<void> {
    const found = new Set<string>()
    try {
      for await (const { peers } of this.#dht.lookup(topic)) {
        for (const key of peers.map(({ publicKey }) => publicKey.toString('hex'))) {
          if (found.size === MAX_KEYS_PER_LOOKUP) return
          if (!found.has(key)) onKey(key)
          found.add(key)
        }
      }
    } catch {
      // The node is closing, or the next lookup tries again.
    }
  }

  async close(): Promise<void> {
    this.#dialer.close()
    await this.servers.close()
  }
}
