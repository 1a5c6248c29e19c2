/**
 * Plasma's HTTP/2 transport: the shared transport contract, and behaviour specific to this
 * implementation.
 */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type ClientHttp2Session, connect } from 'node:http2'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { it } from 'node:test'
import { Http2Transport } from '../../../src/rpc/h2/transport.ts'
import { TRANSPORT_DEFAULTS, type TransportStream } from '../../../src/rpc/transport.ts'
import { http2ServerContract } from '../../contracts/http2-server.ts'

http2ServerContract('Http2Transport', (options, open) => new Http2Transport(options, open))

/** The default stream window of HTTP/2. */
const WINDOW = 65_535

interface Hooks {
  /** Called for each new stream. */
  readonly onStream: (stream: TransportStream) => void
  /** Called after the transport has accepted a connection. */
  readonly onConnection?: (socket: Socket) => void
}

async function withSession(
  { onStream, onConnection }: Hooks,
  use: (session: ClientHttp2Session) => Promise<void>,
): Promise<void> {
  const transport = new Http2Transport(TRANSPORT_DEFAULTS, (stream) => {
    onStream(stream)
    return { data() {}, end() {}, drained() {}, aborted() {} }
  })
  const server = createServer((socket) => {
    transport.accept(socket)
    onConnection?.(socket)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const session = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  try {
    await use(session)
  } finally {
    session.destroy()
    const stopped = once(server.close(), 'close')
    await transport.close(0)
    await stopped
  }
}

// grpc-go pings about once per window of a large response, to estimate the bandwidth-delay product.
it('pings during a large response do not violate the keepalive policy', async () => {
  const response = Buffer.alloc(512 * 1024, 'x')
  const onStream = (stream: TransportStream) => {
    setImmediate(() => stream.sendResponse({ ':status': '200' }, response, { 'grpc-status': '0' }))
  }
  await withSession({ onStream }, async (session) => {
    let pings = 0
    const request = session.request({ ':method': 'POST', ':path': '/s/m' })
    let bytes = 0
    for await (const chunk of request) {
      bytes += chunk.length
      if (bytes >= (pings + 1) * WINDOW) session.ping(() => {}) && pings++
    }
    assert.equal(bytes, response.length)
    assert.ok(pings > 3, `${pings} pings`)
  })
})

it('responses queued in one tick are sent in one write', async () => {
  const streams: TransportStream[] = []
  const all = Promise.withResolvers<void>()
  const onStream = (stream: TransportStream) => {
    if (streams.push(stream) === 20) all.resolve()
  }
  let writes = 0
  const onConnection = (socket: Socket) => {
    const write = socket.write.bind(socket) as (bytes: Buffer) => boolean
    socket.write = (bytes) => {
      writes++
      return write(bytes as Buffer)
    }
  }
  await withSession({ onStream, onConnection }, async (session) => {
    const responses = Array.from({ length: 20 }, async () => {
      const chunks: Buffer[] = []
      const request = session.request({ ':method': 'GET', ':path': '/s/m' })
      for await (const chunk of request) chunks.push(chunk)
      return Buffer.concat(chunks).toString()
    })
    await all.promise
    await new Promise((resolve) => setImmediate(resolve))
    writes = 0
    const response = Buffer.from('the same for all')
    for (const [i, stream] of streams.entries()) {
      if (i % 2 === 0) stream.sendResponse({ ':status': '200' }, response, { 'grpc-status': '0' })
      else {
        stream.sendHeaders({ ':status': '200' })
        stream.sendData(response)
        stream.sendTrailers({ 'grpc-status': '0' })
      }
    }
    assert.deepEqual(new Set(await Promise.all(responses)), new Set([response.toString()]))
    assert.equal(writes, 1)
  })
})
