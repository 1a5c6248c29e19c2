/**
 * A node's UDP socket and the DHT node, servers and outbound connections that share it. The DHT node is persistent,
 * so any member can bootstrap from it. The public DHT is never contacted.
 */

import { createSocket } from 'node:dgram'
import { lookup } from 'node:dns/promises'
import { isIPv6 } from 'node:net'
import DHT from 'hyperdht'
import Hyperswarm from 'hyperswarm'
import type { Purpose } from './handshake.ts'
import type { Dht, DhtServer, Endpoint, KeyPair, SecretStream, Swarm } from './hyperswarm-types.ts'
import { KEEP_ALIVE_MS, Lane } from './lane.ts'

interface OpenEndpoint {
  readonly dht: Dht
  /** The bound address. */
  readonly address: Endpoint
}

const WILDCARD_HOST = '0.0.0.0'

/**
 * Binds exactly the given port. Rejects with a message for the operator if the port is in use or the host is not
 * local. `bootstrap` is called after the host is resolved, so that lookup does not queue behind slow bootstrap
 * names.
 */
export async function openEndpoint(
  host: string,
  port: number,
  bootstrap: () => Promise<readonly Endpoint[]>,
): Promise<OpenEndpoint> {
  try {
    const ip = (await lookup(host, { family: 4 })).address
    const address = { host: ip, port: await probePort(ip, port) }
    return { dht: await openDht(address, await bootstrap()), address }
  } catch (error) {
    throw new Error(describeBindError(error, host, port), { cause: error })
  }
}

async function openDht(address: Endpoint, bootstrap: readonly Endpoint[]): Promise<Dht> {
  const { host, port } = address
  const options = {
    bootstrap: bootstrap.map((node) => `${node.host}:${node.port}`),
    host,
    ephemeral: false,
    firewalled: false,
    connectionKeepAlive: KEEP_ALIVE_MS,
  }
  const dht =
    host === WILDCARD_HOST ? new DHT({ ...options, port }) : DHT.bootstrapper(port, host, options)
  // Only `fullyBootstrapped` reports a failure to bind, but it also waits for members that are down.
  const listening = new Promise<void>((resolve) => dht.once('listening', resolve))
  await Promise.race([listening, dht.fullyBootstrapped()])
  if (dht.address().port === port) return dht
  // hyperdht falls back to another port if a process took ours after the probe.
  await dht.destroy({ force: true })
  throw Object.assign(new Error(`port ${port} is in use`), { code: 'EADDRINUSE' })
}

function describeBindError(error: unknown, host: string, port: number): string {
  const code = (error as { code?: string }).code ?? String(error)
  if (code === 'EADDRINUSE') {
    return `UDP port ${host}:${port} is in use by another process; stop it, or set another links.port`
  }
  if (code === 'EADDRNOTAVAIL') {
    return `${host} is not an address of this machine; set links.host to one that is`
  }
  if (code === 'ENOTFOUND' || code.startsWith('EAI_')) {
    return `cannot resolve links.host ${host} to an IPv4 address (${code}); check DNS, or set an IPv4 address of this machine`
  }
  if (isIPv6(host)) return `links.host ${host} is an IPv6 address; links need IPv4`
  return `cannot listen on UDP ${host}:${port} (${code})`
}

/**
 * Checks that the port is free and returns it, or picks one for port 0. Done before hyperdht binds, because a DHT
 * node that fails to bind keeps the process alive.
 */
function probePort(host: string, port: number): Promise<number> {
  return new Promise((resolve, reject) => {
    const socket = createSocket('udp4')
    socket.once('error', reject)
    socket.bind({ address: host, port, exclusive: true }, () => {
      const bound = socket.address().port
      socket.close(() => resolve(bound))
    })
  })
}

/** Parses `host:port`. */
export function parseEndpoint(text: string): Endpoint {
  const colon = text.lastIndexOf(':')
  return { host: text.slice(0, colon), port: Number(text.slice(colon + 1)) }
}

export const sameEndpoint = (a: Endpoint, b: Endpoint): boolean =>
  a.port === b.port && a.host === b.host

const DIAL_TIMEOUT_MS = 1_500

/** Opens outbound lanes. */
export class Dialer {
  readonly #dht: Dht
  readonly #pending = new Set<SecretStream>()
  #closed = false

  constructor(dht: Dht) {
    this.#dht = dht
  }

  /**
   * Connects to `addresses`, or through a DHT lookup if there are none. Resolves to undefined on failure; never
   * rejects.
   */
  dial(
    publicKey: Buffer,
    keyPair: KeyPair,
    addresses: readonly Endpoint[],
  ): Promise<Lane | undefined> {
    if (this.#closed) return Promise.resolve(undefined)
    const stream = this.#dht.connect(publicKey, { keyPair, relayAddresses: addresses })
    this.#pending.add(stream)
    return new Promise((resolve) => {
      const timer = setTimeout(() => stream.destroy(), DIAL_TIMEOUT_MS)
      const settle = (lane: Lane | undefined): void => {
        clearTimeout(timer)
        this.#pending.delete(stream)
        resolve(lane)
      }
      stream.on('error', () => {})
      stream.on('open', () => settle(new Lane(stream, 'outbound')))
      stream.on('close', () => settle(undefined))
    })
  }

  close(): void {
    this.#closed = true
    for (const stream of this.#pending) stream.destroy()
  }
}

type StreamHandler = (stream: SecretStream, purpose: Purpose) => void

/** `Contacts` schedules all dials, so hyperswarm must not connect to the peers that it discovers. */
const MAX_OUTBOUND_PEERS = 0

/** Accepts inbound streams. */
export class Servers {
  readonly #dht: Dht
  readonly #onStream: StreamHandler
  readonly #swarms: Swarm[] = []
  readonly #rendezvousServers: DhtServer[] = []

  constructor(dht: Dht, onStream: StreamHandler) {
    this.#dht = dht
    this.#onStream = onStream
  }

  /**
   * Starts one swarm per lane, so that bulk data never delays consensus, and the rendezvous endpoint. Returns the
   * raft swarm. Does not wait for the DHT announcements, which are slow while members are down.
   */
  listen(raft: KeyPair, bulk: KeyPair, rendezvous: KeyPair): Swarm {
    const swarm = this.#openSwarm(raft, 'raft')
    const listening = [swarm.listen(), this.#openSwarm(bulk, 'bulk').listen()]
    const server = this.#dht.createServer()
    server.on('connection', (stream) => this.#onStream(stream, 'rendezvous'))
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
    swarm.on('connection', (stream) => this.#onStream(stream, purpose))
    this.#swarms.push(swarm)
    return swarm
  }
}
