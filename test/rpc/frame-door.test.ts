/** The frame loop behind the door port. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type ClientHttp2Session, connect } from 'node:http2'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { it } from 'node:test'
import { FrameDoor } from '../../src/rpc/h2/frame-door.ts'
import { type DoorStream, ETCD_DOOR } from '../../src/rpc/transport.ts'
import { doorContract } from '../contracts/door.ts'

doorContract('frame loop', (options, open) => new FrameDoor(options, open))

/** HTTP/2's window for a stream, unless agreed otherwise. */
const WINDOW = 65_535

interface Around {
  /** Each request, as it begins. */
  readonly begun: (stream: DoorStream) => void
  /** Each connection, once the door has it. */
  readonly accepted?: (socket: Socket) => void
}

async function withSession(
  { begun, accepted }: Around,
  use: (session: ClientHttp2Session) => Promise<void>,
): Promise<void> {
  const door = new FrameDoor(ETCD_DOOR, (stream) => {
    begun(stream)
    return { data() {}, end() {}, drained() {}, gone() {} }
  })
  const server = createServer((socket) => {
    door.accept(socket)
    accepted?.(socket)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const session = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  try {
    await use(session)
  } finally {
    session.destroy()
    const stopped = once(server.close(), 'close')
    await door.close(0)
    await stopped
  }
}

// grpc-go pings to measure the line, about once for each window of a long answer.
it('who pings while a long answer is under way is not told to calm down', async () => {
  const answer = Buffer.alloc(512 * 1024, 'x')
  const begun = (stream: DoorStream) => {
    setImmediate(() => stream.sendAll({ ':status': '200' }, answer, { 'grpc-status': '0' }))
  }
  await withSession({ begun }, async (session) => {
    let pings = 0
    const request = session.request({ ':method': 'POST', ':path': '/s/m' })
    let bytes = 0
    for await (const chunk of request) {
      bytes += chunk.length
      if (bytes >= (pings + 1) * WINDOW) session.ping(() => {}) && pings++
    }
    assert.equal(bytes, answer.length)
    assert.ok(pings > 3, `${pings} pings`)
  })
})

it('what a connection is answered in one turn leaves in one write', async () => {
  const streams: DoorStream[] = []
  const all = Promise.withResolvers<void>()
  const begun = (stream: DoorStream) => {
    if (streams.push(stream) === 20) all.resolve()
  }
  let writes = 0
  const accepted = (socket: Socket) => {
    const write = socket.write.bind(socket) as (bytes: Buffer) => boolean
    socket.write = (bytes) => {
      writes++
      return write(bytes as Buffer)
    }
  }
  await withSession({ begun, accepted }, async (session) => {
    const answers = Array.from({ length: 20 }, async () => {
      const chunks: Buffer[] = []
      const request = session.request({ ':method': 'GET', ':path': '/s/m' })
      for await (const chunk of request) chunks.push(chunk)
      return Buffer.concat(chunks).toString()
    })
    await all.promise
    await new Promise((resolve) => setImmediate(resolve))
    writes = 0
    const answer = Buffer.from('the same for all')
    for (const [i, stream] of streams.entries()) {
      if (i % 2 === 0) stream.sendAll({ ':status': '200' }, answer, { 'grpc-status': '0' })
      else {
        stream.sendHeaders({ ':status': '200' })
        stream.sendData(answer)
        stream.sendTrailers({ 'grpc-status': '0' })
      }
    }
    assert.deepEqual(new Set(await Promise.all(answers)), new Set([answer.toString()]))
    assert.equal(writes, 1)
  })
})
