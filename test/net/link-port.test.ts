/** What unauthenticated packets can do at the link port: docs/internals/links.md 5.1. */

import assert from 'node:assert/strict'
import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { it, type TestContext } from 'node:test'
import DHT from 'hyperdht'
import { Dialer, openEndpoint } from '../../src/net/swarm/endpoint.ts'
import type { Endpoint } from '../../src/net/swarm/hyperswarm-types.ts'
import { createDialKeys } from '../../src/net/swarm/identity.ts'
import { Lane } from '../../src/net/swarm/lane.ts'
import { MAX_REQUESTS_PER_SECOND } from '../../src/net/swarm/port-filter.ts'
import { until } from '../support/cluster.ts'
import { freePorts } from '../support/ports.ts'
import { HOST, openNode } from './swarm-nodes.ts'

const address = (port: number): number[] => [127, 0, 0, 1, port & 0xff, port >> 8]
const request = (flags: number, ...rest: number[]): Buffer =>
  Buffer.from([0x03, flags, 0, 0, ...address(1), ...rest])
const withValue = (command: number, value: number[]): Buffer =>
  request(0x18, command, ...new Uint8Array(32), value.length, ...value)
const PING = request(0x04, 0)

/** dht-rpc requests that make an ordinary DHT node send to `victim`. */
const attacksOn = (victim: number): Buffer[] => [
  // A ping that is answered at another port.
  request(0x14, 1, 2, ...address(victim).slice(4)),
  // A handshake to forward, and one to answer elsewhere.
  withValue(0, [2, 0, 1, 0xaa, ...address(victim)]),
  withValue(0, [1, 1, 1, 0xaa, ...address(victim)]),
  // A hole punch message to forward.
  withValue(1, [1, 0, 0, 1, 0xaa, ...address(victim)]),
]

async function listen(t: TestContext, host = HOST): Promise<{ socket: Socket; got: Buffer[] }> {
  const socket = createSocket('udp4')
  const got: Buffer[] = []
  t.after(() => socket.close())
  await once(socket.on('message', (message) => got.push(message)).bind(0, host), 'listening')
  return { socket, got }
}

async function openTarget(t: TestContext): Promise<Endpoint> {
  const { links } = await openNode('n1', 0, [])
  t.after(() => links.close())
  return links.address
}

/** Returns how many of the attacks reached the victim. */
async function reflectedBy(t: TestContext, { port }: Endpoint): Promise<number> {
  const [attacker, victim] = [await listen(t), await listen(t)]
  const victimPort = victim.socket.address().port
  for (const packet of [...attacksOn(victimPort), PING]) attacker.socket.send(packet, port, HOST)
  // Packets on loopback keep their order, so the marker arrives last.
  await once(attacker.socket, 'message')
  attacker.socket.send('marker', victimPort, HOST)
  const marker = () => victim.got.findIndex((message) => message.toString() === 'marker')
  await until(
    10_000,
    () => 'no marker',
    () => marker() !== -1,
  )
  return marker()
}

it('5.1 forwards none of the packets that a DHT node would', async (t) => {
  const [port = 0] = await freePorts(1)
  const plain = new DHT({ host: HOST, port, bootstrap: [], ephemeral: true, firewalled: false })
  t.after(() => plain.destroy())
  await plain.fullyBootstrapped()
  assert.equal(await reflectedBy(t, plain.address()), attacksOn(1).length)
  assert.equal(await reflectedBy(t, await openTarget(t)), 0)
})

it('5.1 limits the rate of requests, with a reserve for known hosts', async (t) => {
  const { dht, port, address: target } = await openEndpoint(HOST, 0)
  t.after(() => dht.destroy({ force: true }))
  t.mock.method(performance, 'now', () => 0)
  const [stranger, member] = [await listen(t), await listen(t)]
  let asked = 0
  const extra = 20
  const exhausted = Promise.withResolvers<void>()
  port.isKnownHost = () => {
    if (++asked === extra) exhausted.resolve()
    return asked > extra
  }
  for (let i = 0; i < MAX_REQUESTS_PER_SECOND + extra; i++) {
    await new Promise((sent) => stranger.socket.send(PING, target.port, HOST, sent))
    await new Promise(setImmediate)
  }
  await exhausted.promise
  member.socket.send(PING, target.port, HOST)
  await once(member.socket, 'message')
  assert.equal(stranger.got.length, MAX_REQUESTS_PER_SECOND)
})

it('2.2 does not collect a long message before authentication', async (t) => {
  const [server, client] = [await openEndpoint(HOST, 0), await openEndpoint(HOST, 0)]
  t.after(() => Promise.all([server, client].map(({ dht }) => dht.destroy({ force: true }))))
  const closed = Promise.withResolvers<string>()
  let received = 0
  const listener = server.dht.createServer().on('connection', (stream) => {
    new Lane(stream, 'inbound').onClose(closed.resolve)
    stream.rawStream?.on('data', (chunk) => {
      received += chunk.length
    })
  })
  const keys = createDialKeys()
  t.after(() => listener.close())
  await listener.listen(keys)
  const lane = await new Dialer(client.dht).dial(keys.publicKey, createDialKeys(), [server.address])
  lane?.writeHandshake(new Uint8Array(8 * 2 ** 20))
  assert.equal(await closed.promise, 'too much data before authentication')
  assert.ok(received < 2 ** 20, `received ${received} bytes`)
})
