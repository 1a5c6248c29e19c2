/**
 * Contract tests for the link port, run against the hyperswarm, simulated and in-memory
 * implementations.
 */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { NodeName } from '../../src/base/ids.ts'
import type { LinkLane, LinkPeer, Links } from '../../src/net/link.ts'
import type { LinkRecorder } from '../net/link-recorder.ts'

export interface LinkEnd {
  readonly name: NodeName
  readonly links: Links
  readonly recorder: LinkRecorder
}

/** Two nodes that are about to connect, with fault injection between them. */
export interface LinksUnderTest {
  readonly a: LinkEnd
  readonly b: LinkEnd
  /** Drops all traffic in one direction. */
  block(from: LinkEnd, to: LinkEnd): void
  unblock(from: LinkEnd, to: LinkEnd): void
  close(): Promise<void>
}

const numbered = (n: number, length = 4): Uint8Array => {
  const frame = new Uint8Array(length)
  new DataView(frame.buffer).setUint32(0, n)
  return frame
}
const numberOf = (frame: Uint8Array): number =>
  new DataView(frame.buffer, frame.byteOffset).getUint32(0)
const peerStats = ({ links }: LinkEnd, name: NodeName): LinkPeer | undefined =>
  links.peers().find((peer) => peer.name === name)

export function linksContract(name: string, open: () => Promise<LinksUnderTest>): void {
  const connected = (body: (subject: LinksUnderTest) => Promise<void>) => async () => {
    const subject = await open()
    try {
      await Promise.all([
        subject.a.recorder.connected(subject.b.name),
        subject.b.recorder.connected(subject.a.name),
      ])
      await body(subject)
    } finally {
      await subject.close()
    }
  }

  describe(`links contract: ${name}`, () => {
    it(
      'reports the authenticated identity of a connected peer',
      connected(async ({ a, b }) => {
        const peer = a.recorder.ups[0]
        assert.equal(peer?.name, b.name)
        assert.match(peer?.publicKey ?? '', /^[0-9a-f]{64}$/)
        assert.match(peer?.incarnation ?? '', /^[0-9a-f]{32}$/)
        assert.equal(peer?.shards, 2)
      }),
    )

    for (const lane of ['raft', 'bulk'] as const) {
      it(
        `preserves order on the ${lane} lane in both directions concurrently`,
        connected(inOrder(lane)),
      )
    }

    it(
      'returns false while the queue is full, and sends again after it drains',
      connected(overflow),
    )

    it(
      'accepts a 4 MiB frame when the queue is empty',
      connected(async ({ a, b }) => {
        assert.ok(a.links.send(b.name, 'raft', numbered(7, 4 * 1024 * 1024)))
        await b.recorder.until(() => b.recorder.frames.length === 1, 'the frame')
        assert.equal(b.recorder.frames[0]?.frame.length, 4 * 1024 * 1024)
      }),
    )

    it(
      'drops frames for an unknown peer',
      connected(async ({ a }) => {
        assert.equal(a.links.send('unknown' as NodeName, 'raft', numbered(1)), false)
      }),
    )

    it(
      'counts bytes at both ends',
      connected(async ({ a, b }) => {
        a.links.send(b.name, 'raft', numbered(1, 1000))
        a.links.send(b.name, 'bulk', numbered(1, 500))
        await b.recorder.until(() => b.recorder.frames.length === 2, 'two frames')
        assert.equal(peerStats(a, b.name)?.sentBytes, 1500)
        assert.equal(peerStats(b, a.name)?.receivedBytes, 1500)
        assert.equal(peerStats(a, b.name)?.connected, true)
      }),
    )

    it('closes a rejected connection and lets the peer reconnect', connected(rejection))
    it(
      'closes a connection that is blocked in one direction, and reconnects when unblocked',
      connected(partition),
    )

    it(
      'reports a peer as down when it closes',
      connected(async ({ a, b }) => {
        await b.links.close()
        await a.recorder.disconnected(b.name)
        assert.equal(a.links.send(b.name, 'raft', numbered(1)), false)
      }),
    )
  })
}

function inOrder(lane: LinkLane): (subject: LinksUnderTest) => Promise<void> {
  const COUNT = 500
  return async ({ a, b }) => {
    for (let i = 0; i < COUNT; i++) {
      assert.ok(a.links.send(b.name, lane, numbered(i, 100)))
      assert.ok(b.links.send(a.name, lane, numbered(i, 100)))
    }
    for (const { recorder } of [a, b]) {
      await recorder.until(() => recorder.frames.length === COUNT, `${COUNT} frames`)
      assert.deepEqual(
        recorder.frames.map(({ frame }) => numberOf(frame)),
        Array.from({ length: COUNT }, (_, i) => i),
      )
      assert.ok(recorder.frames.every((received) => received.lane === lane))
    }
  }
}

async function overflow({ a, b }: LinksUnderTest): Promise<void> {
  let sent = 0
  while (a.links.send(b.name, 'raft', numbered(sent, 60_000))) sent++
  assert.ok(sent >= 4 && sent < 30, `accepted ${sent} frames of 60 kB`)
  assert.equal(peerStats(a, b.name)?.droppedFrames, 1)
  assert.ok(a.links.send(b.name, 'bulk', numbered(0)), 'each lane has its own queue')
  await b.recorder.until(() => b.recorder.frames.length === sent + 1, 'all accepted frames')
  assert.ok(a.links.send(b.name, 'raft', numbered(sent)))
}

async function rejection({ a, b }: LinksUnderTest): Promise<void> {
  a.links.reject(b.name, 'sent nonsense')
  await Promise.all([
    a.recorder.until(() => a.recorder.downs.length === 1, 'a down event at a'),
    b.recorder.until(() => b.recorder.downs.length === 1, 'a down event at b'),
  ])
  assert.match(a.recorder.downs[0]?.reason ?? '', /sent nonsense/)
  await Promise.all([a.recorder.connected(b.name), b.recorder.connected(a.name)])
  assert.ok(a.links.send(b.name, 'raft', numbered(1)))
  await b.recorder.until(() => b.recorder.frames.length === 1, 'a frame on the new connection')
}

async function partition({ a, b, block, unblock }: LinksUnderTest): Promise<void> {
  block(a, b)
  const framesBefore = b.recorder.frames.length
  a.links.send(b.name, 'raft', numbered(1))
  await Promise.all([a.recorder.disconnected(b.name), b.recorder.disconnected(a.name)])
  assert.equal(b.recorder.frames.length, framesBefore, 'no frame is delivered while blocked')
  unblock(a, b)
  await Promise.all([a.recorder.connected(b.name), b.recorder.connected(a.name)])
}
