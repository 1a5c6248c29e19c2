/** `readBody` rejects oversized HTTP bodies early, and never reads without a bound. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import { type AddressInfo, connect, type Socket } from 'node:net'
import { after, before, describe, it } from 'node:test'
import { readBody } from '../../src/rpc/http.ts'

const MAX_BYTES = 64 * 1024

describe('readBody', { timeout: 60_000 }, () => {
  let server: Server
  before(async () => {
    server = createServer((request, response) => {
      readBody(request).then(
        (body) => response.end(Buffer.isBuffer(body) ? `${body.length} bytes` : 'too large'),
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

  it('returns a body up to the limit, and lets the server respond to a slightly larger one', async () => {
    assert.deepEqual([await send(0), await send(MAX_BYTES)], ['0 bytes', `${MAX_BYTES} bytes`])
    assert.deepEqual(
      [await send(MAX_BYTES + 1), await send(2 * MAX_BYTES)],
      ['too large', 'too large'],
    )
  })

  it('rejects an oversized Content-Length before the body arrives', async () => {
    const socket = begin(`content-length: ${MAX_BYTES + 1}`)
    const [response] = await once(socket, 'data')
    assert.match(String(response), /too large/)
    socket.destroy()
  })

  it('closes the connection of an endless body', async () => {
    for (const field of ['transfer-encoding: chunked', 'content-length: 1000000000000']) {
      const socket = begin(field)
      const piece = 'x'.repeat(0x4000)
      const chunk = field.startsWith('transfer') ? `4000\r\n${piece}\r\n` : piece
      const writeMore = (): void => {
        while (socket.writable && socket.write(chunk));
      }
      socket.on('drain', writeMore).on('error', () => {})
      socket.resume()
      writeMore()
      await new Promise((done) => socket.once('close', done))
    }
  })
})
