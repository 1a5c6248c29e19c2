/**
 * Finds and connects members through a DHT outside the cluster, for clusters without a reachable member
 * (docs/internals/links.md 5.5). It has sockets of its own, and hyperdht punches the holes. It stores no records.
 */

import DHT from 'hyperdht'
import { Dialer, Servers } from './endpoint.ts'
import type { DhtServer, KeyPair, SecretStream, ServerOptions } from './hyperswarm-types.ts'
import type { Lane } from './lane.ts'
import { RequestBudget } from './port-filter.ts'

/** A lookup and a hole punch. */
const DIAL_TIMEOUT_MS = 10_000

/** Limits the rate of handshakes, and refuses those that would make the server dial a relay (hyperdht issue 296). */
class GuardedDht extends DHT {
  readonly #budget = new RequestBudget()

  // hyperswarm's own `firewall` option would remember every refused key.
  override createServer(
    options?: ServerOptions,
    onConnection?: (stream: SecretStream) => void,
  ): DhtServer {
    const firewall: ServerOptions['firewall'] = (key, payload) =>
      Boolean(payload.relayThrough) ||
      !this.#budget.take(performance.now()) ||
      options?.firewall?.(key, payload) === true
    return super.createServer({ ...options, firewall }, onConnection)
  }
}

export class OutsideDht {
  readonly servers: Servers
  readonly #dialer: Dialer

  /** `bootstrap` has `host:port` entries. `host` is the address to bind. */
  constructor(
    bootstrap: 'public' | readonly string[],
    host: string,
    onStream: ConstructorParameters<typeof Servers>[1],
  ) {
    const dht = new GuardedDht({
      host,
      ephemeral: true,
      ...(bootstrap !== 'public' && { bootstrap }),
    })
    this.servers = new Servers(dht, onStream)
    this.#dialer = new Dialer(dht, { type: 'dht' }, DIAL_TIMEOUT_MS)
  }

  /** Resolves to undefined on failure; never rejects. */
  dial(publicKey: Buffer, keyPair: KeyPair): Promise<Lane | undefined> {
    return this.#dialer.dial(publicKey, keyPair, [])
  }

  async close(): Promise<void> {
    this.#dialer.close()
    await this.servers.close()
  }
}
