/**
 * Peer discovery. The rendezvous endpoint at each bootstrap address identifies the node there in one handshake.
 * Members at other addresses are found in the cluster's private DHT, under a topic derived from the secret.
 */

import type { Random } from '../../base/ports.ts'
import type { Contact } from './contacts.ts'
import type { Discovery, Endpoint, Swarm } from './hyperswarm-types.ts'

export interface DiscoveryDeps {
  /** The current IPv4 addresses of a bootstrap entry, without this node's own. */
  resolve(entry: Endpoint): readonly Endpoint[]
  /** Handshakes with the rendezvous endpoint at this address. Never rejects. */
  probe(address: Endpoint): Promise<void>
  /** Whether a link to this address exists. */
  isLinked(address: Endpoint): boolean
  onContact(contact: Contact): void
}

const PROBE_INTERVALS_MS = [250, 500, 1_000, 2_000]
const LOOKUP_INTERVALS_MS = [150, 350, 500, 1_000, 2_000, 5_000, 15_000]
const JITTER_MS = 100

export class PeerDiscovery {
  readonly #random: Random
  readonly #deps: DiscoveryDeps
  readonly #timers = new Map<string, NodeJS.Timeout>()
  #closed = false

  constructor(random: Random, deps: DiscoveryDeps) {
    this.#random = random
    this.#deps = deps
  }

  /** Periodically probes each address that has no link. Resolves after the first round. */
  async probeAll(addresses: readonly Endpoint[]): Promise<void> {
    const rounds = addresses.map((address) =>
      this.#repeat(`${address.host}:${address.port}`, PROBE_INTERVALS_MS, async () => {
        const unlinked = this.#deps
          .resolve(address)
          .filter((candidate) => !this.#deps.isLinked(candidate))
        await Promise.all(unlinked.map((candidate) => this.#deps.probe(candidate)))
      }),
    )
    await Promise.all(rounds)
  }

  /** Announces this node under the topic and periodically looks up other members. */
  announce(swarm: Swarm, topic: Buffer): void {
    const discovery: Discovery = swarm.join(topic, { client: true, server: true })
    void this.#repeat(`topic ${topic.toString('hex')}`, LOOKUP_INTERVALS_MS, async () => {
      for (const { publicKey, topics } of swarm.peers.values()) {
        // Inbound peers are listed too, under dial keys that accept no connections.
        if (topics.length === 0) continue
        this.#deps.onContact({ publicKey: publicKey.toString('hex'), addresses: [] })
      }
      discovery.refresh().catch(() => {})
    })
  }

  close(): void {
    this.#closed = true
    for (const timer of this.#timers.values()) clearTimeout(timer)
  }

  #repeat(
    name: string,
    intervalsMs: readonly number[],
    probeAll: () => Promise<void>,
  ): Promise<void> {
    let round = 0
    const run = async (): Promise<void> => {
      await probeAll()
      if (this.#closed) return
      const intervalMs = intervalsMs[Math.min(round++, intervalsMs.length - 1)] as number
      this.#timers.set(name, setTimeout(run, intervalMs + this.#random.below(JITTER_MS)))
    }
    return run()
  }
}
