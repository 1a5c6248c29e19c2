
import Hyperswarm from 'hyperswarm'
import type { Purpose } from './proof.ts'
import type { Dht, DhtServer, KeyPair, SecretStream, Swarm } from './stack.ts'

type StreamHandler = (stream: SecretStream, purpose: Purpose) => void

/** `Contacts` schedules all dials, so hyperswarm must not connect to the peers that it discovers. */
const MAX_OUTBOUND_PEERS = 0

/** Accepts inbound streams. */
export class Servers {
  readonly #dht: Dht
  readonly #arrival: StreamHandler
  readonly #swarms: Swarm[] = []
  readonly #rendezvousServers: DhtServer[] = []

  constructor(dht: Dht, onStream: StreamHandler) {
    this.#dht = dht
    this.#arrival = onStream
  }

  /**
   * Starts one swarm per lane, so that bulk data never delays consensus, and the rendezvous endpoint. Returns the
   * raft swarm. Does not wait for the DHT announcements, which are slow while members are down.
   */
  listen(raft: KeyPair, bulk: KeyPair, rendezvous: KeyPair): Swarm {
    const swarm = this.#openSwarm(raft, 'raft')
    const listening = [swarm.listen(), this.#openSwarm(bulk, 'bulk').listen()]
    const server = this.#dht.createServer()
    server.on('connection', (stream) => this.#arrival(stream, 'rendezvous'))
    this.#rendezvousServers.push(server)
    listening.push(server.listen(rendezvous))
    for (const announced of listening) announced.catch(() => {})
    return swarm
  }

  /** Destroys the socket first, so that closing does not wait to unannounce at members that are down. */
  async close(): Promise<void> {
    await this.#dht.destroy({ force: true })
    const closing = this.#rendezvousServers.map((server) => server.close())
    for (const swarm of this.#swarms) closing.push(swarm.destroy())
    await Promise.allSettled(closing)
  }

  #openSwarm(keyPair: KeyPair, purpose: Purpose): Swarm {
    const swarm = new Hyperswarm({ dht: this.#dht, keyPair, maxPeers: MAX_OUTBOUND_PEERS })
    swarm.on('connection', (stream) => this.#arrival(stream, purpose))
    this.#swarms.push(swarm)
    return swarm
  }
}
