/**
 * Allocates fixed ports for servers that must keep them across restarts. Each port is free for TCP
 * and UDP, is returned only once, and is below the ephemeral range.
 */

import { randomInt } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer } from 'node:net'

const HOST = '127.0.0.1'
const LOWEST = 15_000
const HIGHEST = 32_000
const allocated = new Set<number>()
/**
 * Concurrent test files use disjoint sets of ports, so that no test takes the port of another's
 * stopped node.
 */
const LANES = 2
const LANE = Number(process.env.PLASMA_TEST_LANE ?? 0)

export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = []
  while (ports.length < count) {
    const port = randomInt(LOWEST, HIGHEST)
    if (port % LANES !== LANE || allocated.has(port)) continue
    allocated.add(port)
    if ((await isTcpFree(port)) && (await isUdpFree(port))) ports.push(port)
  }
  return ports
}

async function isTcpFree(port: number): Promise<boolean> {
  const server = createServer()
  try {
    await once(server.listen(port, HOST), 'listening')
  } catch {
    return false
  }
  await once(server.close(), 'close')
  return true
}

async function isUdpFree(port: number): Promise<boolean> {
  const socket = createSocket('udp4')
  try {
    await once(socket.bind({ port, address: HOST, exclusive: true }), 'listening')
    return true
  } catch {
    return false
  } finally {
    socket.close()
  }
}
