/** The ports that `plasma init` and `plasma join` give a node, derived from its client port. */

import { createSocket } from 'node:dgram'
import { NodeError } from '../node/error.ts'
import { claimPort } from '../node/os/ports.ts'

export interface NodePorts {
  readonly client: number
  readonly http: number
  readonly links: number
}

const DEFAULT_PORT = 2379
const HTTP_OFFSET = 5702
const LINK_OFFSET = 22_412
/** The distance between the ports of consecutive nodes. */
const PORT_STEP = 100
const MAX_NODES_PER_MACHINE = 50

/** The ports of the node with this index, counted from 0. */
export function portsOf(firstPort: number, index: number): NodePorts {
  const client = firstPort + index * PORT_STEP
  return { client, http: client + HTTP_OFFSET, links: client + LINK_OFFSET }
}

/** Parses `--port` for this many nodes. Throws `NodeError`. */
export function parseFirstPort(text: string, nodes: number): number {
  const port = Number(text)
  if (Number.isInteger(port) && port >= 1 && portsOf(port, nodes).links <= 65_535) return port
  throw new NodeError(
    `--port ${text} is out of range for the ports derived from it; use one near ${DEFAULT_PORT}`,
  )
}

/** The first default ports that no process uses and that are not `reserved`. Throws `NodeError`. */
export async function findFreePorts(reserved: readonly number[]): Promise<NodePorts> {
  for (let index = 0; index < MAX_NODES_PER_MACHINE; index++) {
    const ports = portsOf(DEFAULT_PORT, index)
    if (Object.values(ports).some((port) => reserved.includes(port))) continue
    if (await areFree(ports)) return ports
  }
  throw new NodeError('the default ports are in use; choose others with --port')
}

export async function areFree({ client, http, links }: NodePorts): Promise<boolean> {
  const free = [isFreeTcp(client), isFreeTcp(http), isFreeUdp('0.0.0.0', links)]
  return (await Promise.all(free)).every(Boolean)
}

const isFreeTcp = (port: number): Promise<boolean> =>
  claimPort('client', '0.0.0.0', port).then(
    () => true,
    () => false,
  )

export function isFreeUdp(host: string, port: number): Promise<boolean> {
  const socket = createSocket('udp4')
  return new Promise((resolve) => {
    socket.once('error', () => socket.close(() => resolve(false)))
    socket.bind({ address: host, port, exclusive: true }, () => socket.close(() => resolve(true)))
  })
}
