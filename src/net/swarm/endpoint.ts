/**
 * A node's UDP socket and the DHT node, servers and outbound connections that share it. The DHT node is persistent,
 * so any member can bootstrap from it. The public DHT is never contacted.
 */

import { createSocket } from 'node:dgram'
import { lookup } from 'node:dns/promises'
import { isIPv6 } from 'node:net'
import DHT from 'hyperdht'
import { KEEP_ALIVE_MS } from './lane.ts'
import type { Dht, Endpoint } from './stack.ts'

export interface OpenEndpoint {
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
  const dht = host === WILDCARD_HOST ? new DHT({ ...options, port }) : DHT.bootstrapper(port, host, options)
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
