/** Eviction at the connection limit, in isolation and behind a real client port. */

// @covers src/rpc/*.ts

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect as connectHttp2 } from 'node:http2'
import { connect as connectTcp, Socket } from 'node:net'
import { after, describe, it } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { ETCD_LIMITS } from '../../src/api/limits.ts'
import { MetricsRegistry } from '../../src/base/metrics-registry.ts'
import { connect } from '../../src/client/connect.ts'
import { ConnectionSlots } from '../../src/rpc/connection-slots.ts'
import { Http2Transport } from '../../src/rpc/h2/transport.ts'
import { Listener } from '../../src/rpc/listener.ts'
import { connectionId } from '../../src/rpc/transport.ts'
import { TestCertificates } from '../support/certificates.ts'
import { startServer } from '../support/client-server.ts'
import { until } from '../support/cluster.ts'
import { NodeHttp2Transport } from '../support/node-http2/transport.ts'
import { frame } from '../support/raw-grpc.ts'
import { recordingLog } from '../support/recording-log.ts'

const certificates = await TestCertificates.create()
after(() => certificates.remove())

const LIMIT = 16
const times = <T>(count: number, create: () => T): T[] => Array.from({ length: count }, create)

function pool() {
  const [meter, log] = [new MetricsRegistry(), recordingLog()]
  const slots = new ConnectionSlots({ port: 'client', limit: LIMIT, meter, log })
  let remotePort = 0
  const open = (): Socket => {
    // A socket that is not connected has no port of its own.
    const socket = Object.defineProperty(new Socket(), 'remotePort', { value: remotePort++ })
    slots.add(socket)
    return socket
  }
  const begin = (socket: Socket) => slots.acquire(connectionId(socket))
  const call = (socket: Socket): Socket => {
    slots.release(begin(socket))
    return socket
  }
  return { slots, meter, log, open, begin, call }
}

describe('eviction', () => {
  it('a flood of silent connections displaces itself, and is reported once', () => {
    const { slots, meter, log, open, call } = pool()
    const client = call(open())
    times(100, open)
    assert.equal(client.destroyed, false)
    assert.equal(slots.size, LIMIT)
    assert.deepEqual(meter.snapshot().counters, [
      ['plasma_connections_evicted_total{port="client"}', 101 - LIMIT],
    ])
    assert.equal(log.records.length, 1)
  })

  it('new connections displace the least recently used ones, not each other', () => {
    const { open, call } = pool()
    const old = times(LIMIT, () => call(open()))
    call(old[0] as Socket)
    assert.ok(times(4, open).every(({ destroyed }) => !destroyed))
    assert.deepEqual(
      old.flatMap(({ destroyed }, i) => (destroyed ? [i] : [])),
      [1, 2, 3, 4],
    )
  })

  it('busy connections stay, but cannot take every slot', () => {
    const { slots, open, begin } = pool()
    const busy = times(100, () => {
      const socket = open()
      begin(socket)
      return socket
    })
    assert.ok(busy.slice(0, 14).every(({ destroyed }) => !destroyed))
    assert.equal(open().destroyed, false)
    assert.equal(slots.size, LIMIT)
  })

  it('a busy connection is pinned as soon as a pinned slot is free', () => {
    const { open, begin, call } = pool()
    const sockets = times(15, open)
    for (const socket of sockets) begin(socket)
    sockets[0]?.emit('close')
    times(100, () => call(open()))
    assert.equal(sockets[14]?.destroyed, false)
  })

  it('a call that outlives its connection leaks no slot', () => {
    const { slots, open, begin } = pool()
    const socket = open()
    const slot = begin(socket)
    socket.emit('close')
    slots.release(slot)
    assert.equal(begin(socket), undefined)
    assert.equal(slots.size, 0)
  })
})

const PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0'
const literal = (text: string): string => String.fromCharCode(text.length) + text
/** A HEADERS frame that opens a call and leaves it open (RFC 7541, 6.2.2). */
function openCall(path: string): string {
  const block = `\x83\x86\x01${literal('a')}\x04${literal(path)}\x0f\x10${literal('application/grpc')}`
  return `${PREFACE}\0\0${String.fromCharCode(block.length)}\x01\x04\0\0\0\x01${block}`
}
const IDLE_CLIENTS = [
  '',
  PREFACE,
  openCall('/etcdserverpb.KV/Put'),
  openCall('/etcdserverpb.Watch/Watch'),
  'GET / HTTP/1.1\r\nho',
  'GET / HTTP/1.1\r\nhost: a\r\n\r\n',
  'POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 9\r\n\r\n',
]

for (const [Transport, secure] of [
  [Http2Transport, false],
  [Http2Transport, true],
  [NodeHttp2Transport, false],
] as const) {
  it(`idle clients evict neither a watch nor a new client: ${Transport.name}, TLS ${secure}`, async (context) => {
    const { ca } = certificates
    const server = await startServer({
      Transport,
      limits: { ...ETCD_LIMITS, maxConnections: LIMIT },
      tls: secure ? { ...(await certificates.server()), ca, clientAuth: 'none' } : undefined,
    })
    const sockets: Socket[] = []
    // Not the client library, which would hide an eviction by reconnecting.
    const session = connectHttp2(`${secure ? 'https' : 'http'}://${server.endpoint}`, { ca })
    const writer = connect({ endpoints: [server.endpoint], ...(secure && { tls: { ca } }) })
    context.after(async () => {
      for (const socket of sockets) socket.destroy()
      session.destroy()
      writer.close()
      await server.close()
    })
    const watch = session.request({
      ':method': 'POST',
      ':path': '/etcdserverpb.Watch/Watch',
      'content-type': 'application/grpc',
    })
    // WatchRequest { create_request: { key: "k" } }
    watch.write(frame(Buffer.from('0a030a016b', 'hex')))
    await once(watch, 'data')
    for (const text of IDLE_CLIENTS) {
      for (let i = 0; i < LIMIT + 2; i++) {
        const address = { host: '127.0.0.1', port: server.port }
        const socket = secure ? connectTls({ ...address, ca }) : connectTcp(address)
        sockets.push(socket.on('error', () => {}).resume())
        socket.write(text, 'latin1')
        // Waiting for the response makes sure that the connection counts as used.
        await once(
          socket,
          text.endsWith('a\r\n\r\n') ? 'data' : secure ? 'secureConnect' : 'connect',
        )
      }
    }
    const open = (): number => sockets.filter(({ destroyed }) => !destroyed).length
    await until(
      10_000,
      () => `${open()} are open`,
      () => open() < LIMIT,
    )
    assert.equal(watch.destroyed, false)
    const event = once(watch, 'data')
    await writer.kv.put('k', 'after the flood')
    assert.match(String((await event)[0]), /after the flood/)
  })
}

it('an HTTP request keeps its connection while it waits, and only then', async (context) => {
  const { slots } = pool()
  const pending = Promise.withResolvers<() => void>()
  const listener = await Listener.open({
    host: '127.0.0.1',
    port: 0,
    reusePort: false,
    tls: undefined,
    slots,
    httpHandler(request, response) {
      if (request.url === '/slow') pending.resolve(() => response.end('late'))
      else response.end()
    },
  })
  context.after(() => listener.close(0))
  const request = (path: string): Socket => {
    const socket = connectTcp(listener.port, '127.0.0.1').on('error', () => {})
    socket.write(`GET ${path} HTTP/1.1\r\nhost: a\r\n\r\n`)
    return socket
  }
  const flood = async (): Promise<void> => {
    for (let i = 0; i < 2 * LIMIT; i++) await once(request('/'), 'data')
  }
  const slow = request('/slow')
  const respond = await pending.promise
  await flood()
  assert.equal(slow.readableEnded, false)
  respond()
  assert.match(String((await once(slow, 'data'))[0]), /late/)
  await flood()
  await until(
    3_000,
    () => 'the idle connection was not evicted',
    () => slow.destroyed,
  )
})
