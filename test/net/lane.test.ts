/** How a lane treats large messages on a slow link. */

import assert from 'node:assert/strict'
import { EventEmitter } from 'node:events'
import { test } from 'node:test'
import { Lane } from '../../src/net/swarm/lane.ts'
import { unused } from '../support/unused.ts'

test('a slow message is reported, but neither fast ones nor keepalives are', (t) => {
  let nowMs = 0
  t.mock.method(performance, 'now', () => nowMs)
  const rawStream = Object.assign(new EventEmitter(), {
    id: 1,
    connected: true,
    remoteHost: '10.0.0.1',
    remotePort: 1,
    rtt: 0,
    bytesReceived: 0,
    userData: null,
    connect: unused,
    relayTo: unused,
    destroy: unused,
  })
  const stream = Object.assign(new EventEmitter(), {
    remotePublicKey: Buffer.alloc(32),
    handshakeHash: null,
    rawStream,
    write: unused,
    trySend: unused,
    end: unused,
    destroy: unused,
    setKeepAlive() {},
    setTimeout() {},
  })
  let reports = 0
  new Lane(stream, 'outbound').onSlowMessage(() => reports++)
  /** Receives a chunk every 100 ms for three seconds, and returns the number of reports. */
  const receive = (bytes: number, isComplete: boolean): number => {
    reports = 0
    for (let i = 0; i < 30; i++) {
      nowMs += 100
      rawStream.emit('data', new Uint8Array(bytes))
      if (isComplete) stream.emit('data', new Uint8Array())
    }
    return reports
  }
  assert.deepEqual([receive(65_536, true), receive(65_536, false), receive(20, false)], [0, 10, 0])
})
