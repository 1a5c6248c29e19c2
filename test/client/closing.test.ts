/**
 * A closed channel leaves no connection behind, whatever it was doing. A client also closes a
 * connection whenever it replaces one, so a leak here would grow with every stall of a node.
 */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { it } from 'node:test'
import { setImmediate, setTimeout as sleep } from 'node:timers/promises'
import type { Channel } from '../../src/client/channel.ts'
import { SYSTEM_ENVIRONMENT } from '../../src/client/connection.ts'
import { until } from '../support/cluster.ts'

const TIMEOUT_MS = 10_000
const IS_CLOSED = /the client is closed/

const SCENES: Readonly<Record<string, (channel: Channel) => Promise<void>>> = {
  async 'while a call waits for its connection'(channel) {
    const ready = channel.ready(TIMEOUT_MS)
    await setImmediate()
    channel.close()
    await assert.rejects(ready, IS_CLOSED)
  },
  async 'just after it has begun to connect'(channel) {
    assert.equal(channel.isReady, false)
    channel.close()
  },
  async 'before a further call'(channel) {
    channel.close()
    await setImmediate()
    assert.equal(channel.isReady, false)
    await assert.rejects(channel.ready(TIMEOUT_MS), IS_CLOSED)
  },
}

for (const [name, play] of Object.entries(SCENES)) {
  it(`a channel that is closed ${name} leaves no connection`, async (t) => {
    let sessions = 0
    const server = createServer().on('session', (session) => {
      sessions++
      session.on('close', () => sessions--)
      t.after(() => session.destroy())
    })
    t.after(() => server.close())
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const { port } = server.address() as AddressInfo
    await play(SYSTEM_ENVIRONMENT.openChannel(`127.0.0.1:${port}`, undefined))
    // In this time, a connection that has begun reaches the server.
    await sleep(200)
    await until(
      TIMEOUT_MS,
      () => `${sessions} connections are open`,
      () => sessions === 0,
    )
  })
}
