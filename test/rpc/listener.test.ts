/** Closing a listener closes all its connections, whatever state they are in. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { it } from 'node:test'
import { Listener } from '../../src/rpc/listener.ts'

it('close ends connections between requests, within a request, and before the first one', async () => {
  const options = { host: '127.0.0.1', port: 0, reusePort: false, tls: undefined }
  const listener = await Listener.open({
    ...options,
    httpHandler: (_, response) => response.end('a page'),
  })
  const open = async (text: string): Promise<Socket> => {
    const socket = connect(listener.port, '127.0.0.1')
    socket.on('error', () => {}).write(text)
    return socket
  }
  const idle = await open('GET / HTTP/1.1\r\nhost: here\r\n\r\n')
  assert.match(String((await once(idle, 'data'))[0]), /a page/)
  const others = [await open('GET / HTTP/1.1\r\nho'), await open('')]
  await Promise.all(others.map((socket) => once(socket, 'connect')))
  const ends = [idle, ...others].map(
    (socket) => new Promise((resolve) => socket.resume().on('close', resolve)),
  )
  await listener.close(0)
  await Promise.all(ends)
})
