/** Bodies of HTTP requests: what is too large is refused early, and never read without end. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import { type AddressInfo, connect, type Socket } from 'node:net'
import { after, before, describe, it } from 'node:test'
import { bodyOf } from '../../src/rpc/http/body.ts'

const MOST = 64 * 1024

describe('the body of a request', { timeout: 60_000 }, () => {
  let server: Server
  before(async () => {
    server = createServer((request, response) => {
      bodyOf(request, MOST).then(
        (body) => response.end(body === undefined ? 'too large' : `${body.length} bytes`),
        () => response.destroy(),
      )
    })
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
  })
  after(() => {
    server.closeAllConnections()
    server.close()
  })
  const port = (): number => (server.address() as AddressInfo).port
  const send = async (bytes: number): Promise<string> => {
    const body = new Uint8Array(bytes)
    return (await fetch(`http://127.0.0.1:${port()}/`, { method: 'POST', body })).text()
  }
  const begin = (field: string): Socket => {
    const socket = connect(port(), '127.0.0.1')
    socket.write(`POST / HTTP/1.1\r\nhost: here\r\n${field}\r\n\r\n`)
    return socket
  }

  it('is given up to its size, and one a little larger hears why not', async () => {
    assert.deepEqual([await send(0), await send(MOST)], ['0 bytes', `${MOST} bytes`])
    assert.deepEqual([await send(MOST + 1), await send(2 * MOST)], ['too large', 'too large'])
  })

  it('that says how large it is, is refused before it comes', async () => {
    const socket = begin(`content-length: ${MOST + 1}`)
    const [answer] = await once(socket, 'data')
    assert.match(String(answer), /too large/)
    socket.destroy()
  })

  it('without end is ended', async () => {
    for (const field of ['transfer-encoding: chunked', 'content-length: 1000000000000']) {
      const socket = begin(field)
      const piece = 'x'.repeat(0x4000)
      const chunk = field.startsWith('transfer') ? `4000\r\n${piece}\r\n` : piece
      const more = (): void => {
        while (socket.writable && socket.write(chunk));
      }
      socket.on('drain', more).on('error', () => {})
      socket.resume()
      more()
      await new Promise((done) => socket.once('close', done))
    }
  })
})
