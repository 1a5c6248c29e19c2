/** Connections awaiting protocol detection are bounded in time and number, and lose no bytes. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { after, before, describe, it } from 'node:test'
import { PendingConnections, sniff } from '../../src/rpc/listener.ts'

let server: Server
before(async () => {
  server = createServer()
  await once(server.listen(0, '127.0.0.1'), 'listening')
})
after(() => server.close())

/** Both ends of a connection. */
async function pair(): Promise<{ readonly client: Socket; readonly socket: Socket }> {
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
  const [socket] = await once(server, 'connection')
  client.on('error', () => {})
  return { client, socket }
}

describe('PendingConnections', () => {
  it('closes a connection whose protocol is not detected in time', async () => {
    const pending = new PendingConnections({ timeoutMs: 20, maxConnections: 10 })
    const { socket } = await pair()
    pending.add(socket)
    await once(socket, 'close')
    assert.equal(pending.size, 0)
  })

  it('leaves a removed connection alone', async () => {
    const pending = new PendingConnections({ timeoutMs: 20, maxConnections: 1 })
    const first = await pair()
    pending.add(first.socket)
    pending.remove(first.socket)
    const second = await pair()
    pending.add(second.socket)
    await once(second.socket, 'close')
    assert.equal(first.socket.destroyed, false)
    first.socket.destroy()
  })

  it('closes the oldest connection at the limit', async () => {
    const pending = new PendingConnections({ timeoutMs: 60_000, maxConnections: 2 })
    const [first, second, third] = [await pair(), await pair(), await pair()]
    for (const { socket } of [first, second, third]) pending.add(socket)
    assert.equal(pending.size, 2)
    assert.deepEqual(
      [first, second, third].map(({ socket }) => socket.destroyed),
      [true, false, false],
    )
    const closed = [second, third].map(({ socket }) => once(socket, 'close'))
    pending.clear()
    await Promise.all(closed)
    assert.equal(pending.size, 0)
  })

  it('stops tracking a connection that the client closes', async () => {
    const pending = new PendingConnections({ timeoutMs: 60_000, maxConnections: 2 })
    const { client, socket } = await pair()
    pending.add(socket)
    const closed = once(socket, 'close')
    socket.resume()
    client.destroy()
    await closed
    assert.equal(pending.size, 0)
  })
})

it('sniff waits for enough bytes, and puts them all back', async () => {
  const { client, socket } = await pair()
  const detected = new Promise<string>((resolve) => {
    sniff(socket, (prefix) => (prefix.length < 3 ? undefined : prefix.toString()), resolve)
  })
  client.write('ab')
  await once(socket, 'readable')
  client.write('cd')
  const kind = await detected
  assert.ok(kind.startsWith('abc'))
  const [chunk] = await once(socket, 'data')
  assert.equal(String(chunk), kind)
  client.destroy()
})
