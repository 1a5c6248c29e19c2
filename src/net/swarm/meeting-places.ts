/**
 * Peer discovery. The rendezvous endpoint at each bootstrap address identifies the node there in one handshake.
 * Members at other addresses are found in the cluster's private DHT, under a topic derived from the secret.
 */

import type { Random } from '../../base/ports/random.ts'
import type { Contact } from './contacts.ts'
import type { Discovery, Endpoint, Swarm } from './stack.ts'

export interface Meetings {
  /** The current IPv4 addresses of a bootstrap entry, without this node's own. */
  resolve(entry: Endpoint): readonly Endpoint[]
  /** Handshakes with the rendezvous endpoint at this address. Never rejects. */
  knock(address: Endpoint): Promise<void>
  /** Whether a link to this address exists. */
  reached(address: Endpoint): boolean
  found(contact: Contact): void
}

const KNOCK_MS = [250, 500, 1_000, 2_000]
const LOOK_UP_MS = [150, 350, 500, 1_000, 2_000, 5_000, 15_000]
const JITTER_MS = 100

export class MeetingPlaces {
  readonly #random: Random
  readonly #meetings: Meetings
  readonly #timers = new Map<string, NodeJS.Timeout>()
  #closed = false

  constructor(random: Random, meetings: Meetings) {
    this.#random = random
    this.#meetings = meetings
  }

  /** Periodically probes each address that has no link. Resolves after the first round. */
  async visit(addresses: readonly Endpoint[]): Promise<void> {
    const rounds = addresses.map((address) =>
      this.#repeat(`${address.host}:${address.port}`, KNOCK_MS, async () => {
        const unreached = this.#meetings
          .resolve(address)
          .filter((at) => !this.#meetings.reached(at))
        await Promise.all(unreached.map((at) => this.#meetings.knock(at)))
      }),
    )
    await Promise.all(rounds)
  }

  /** Announces this node under the topic and periodically looks up other members. */
  announce(swarm: Swarm, topic: Buffer): void {
    const discovery: Discovery = swarm.join(topic, { client: true, server: true })
    void this.#repeat(`topic ${topic.toString('hex')}`, LOOK_UP_MS, async () => {
      for (const { publicKey, topics } of swarm.peers.values()) {
        // Inbound peers are listed too, under dial keys that accept no connections.
        if (topics.length === 0) continue
        this.#meetings.found({ publicKey: publicKey.toString('hex'), addresses: [] })
      }
      discovery.refresh().catch(() => {})
    })
  }

  close(): void {
    this.#closed = true
    for (const timer of this.#timers.values()) clearTimeout(timer)
  }

  #repeat(name: string, pauses: readonly number[], visit: () => Promise<void>): Promise<void> {
    let round = 0
    const again = async (): Promise<void> => {
      await visit()
      if (this.#closed) return
      const pause = pauses[Math.min(round++, pauses.length - 1)] as number
      this.#timers.set(name, setTimeout(again, pause + this.#random.below(JITTER_MS)))
    }
    return again()
  }
}
