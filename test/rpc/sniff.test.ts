/** Protocol detection loses no bytes. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { after, before, it } from 'node:test'
import { sniff } from '../../src/rpc/listener.ts'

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
