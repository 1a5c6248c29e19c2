/** Messages between the shards of two nodes, and the handling of malformed frames. */

import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import type { NodeName } from '../../../src/base/ids.ts'
import { decodeFrame, encodeFrames, MAX_FRAME_BYTES } from '../../../src/net/frame.ts'
import type { PeerIdentity } from '../../../src/net/link.ts'
import { Codec } from '../../../src/runtime/codec.ts'
import { askAsync } from '../../../src/runtime/index.ts'
import { NodeShards } from '../../../src/runtime/threads/node-shards.ts'
import { LoopbackNetwork } from '../../net/loopback-links.ts'
import { until } from '../../support/cluster.ts'
import { add, counter, echo, N1, N2, normal, query, refOf } from '../support/actors.ts'
import { testShardDeps } from '../support/worker.ts'

let directories: string[] = []
let nodes: NodeShards[] = []

async function joinNode(network: LoopbackNetwork, name: NodeName): Promise<NodeShards> {
  const directory = await mkdtemp(join(tmpdir(), 'plasma-links-'))
  directories.push(directory)
  const config = { directory, counters: ['c0'] }
  const node = await NodeShards.start({
    node: name,
    workers: 1,
    userThreads: 0,
    module: {
      filename: fileURLToPath(new URL('../support/worker.ts', import.meta.url)),
      name: 'runShard',
    },
    config,
    deps: testShardDeps(config),
    faults: false,
    fatal: (reason) => assert.fail(reason),
  })
  node.attach(network.join(identityOf(name), node))
  nodes.push(node)
  return node
}

const identityOf = (name: NodeName): PeerIdentity => ({
  name,
  publicKey: name,
  incarnation: name,
  shards: 1,
  userThreads: 0,
  clientUrl: 'http://127.0.0.1:2379',
  greeting: new Uint8Array(),
})

beforeEach(() => {
  directories = []
  nodes = []
})

afterEach(async () => {
  await Promise.all(nodes.map((node) => node.stop()))
  for (const directory of directories) await rm(directory, { recursive: true, force: true })
})

test('a request reaches a worker of another node, and the reply returns', async () => {
  const network = new LoopbackNetwork()
  const n1 = await joinNode(network, N1)
  await joinNode(network, N2)
  const toN2 = counter.ref(N2, 'c0')
  let total: number | undefined
  for (let tries = 0; total === undefined; tries++) {
    assert.ok(tries < 1000, 'the links never came up')
    const outcome = await askAsync(n1.external, toN2, add(4), 60_000)
    if (outcome.ok) total = outcome.value
    else assert.equal(outcome.reason, 'unreachable')
    await new Promise((resolve) => setImmediate(resolve))
  }
  assert.equal(total, 4)
})

test('a large reply takes the bulk lane, and a small one the raft lane', async () => {
  const node = await joinNode(new LoopbackNetwork(), N1)
  const codec = new Codec([echo])
  node.up(identityOf(N2))
  const laneOfReply = (length: number) =>
    new Promise<string>((resolve) => {
      const send = (_to: NodeName, lane: string): boolean => {
        resolve(lane)
        return true
      }
      node.attach({ send, reject: assert.fail, peers: () => [], close: async () => {} })
      const route = { to: refOf('echo'), from: refOf('echo', 'a', N2), id: 1, run: 1 }
      const message = query('x'.repeat(length))
      node.frame(
        identityOf(N2),
        'raft',
        frameOf(0, codec.encode({ type: 'request', ...route, message })),
      )
    })
  assert.equal(await laneOfReply(100), 'raft')
  assert.equal(await laneOfReply(5000), 'bulk')
})

test('a request that a full link refuses fails at once', async () => {
  const node = await joinNode(new LoopbackNetwork(), N1)
  node.attach({ send: () => false, reject: assert.fail, peers: () => [], close: async () => {} })
  node.up({ ...identityOf(N2), shards: 8 })
  const ask = () => askAsync(node.external, counter.ref(N2, 'c0'), add(1), 10_000)
  assert.deepEqual(await ask(), { ok: false, reason: 'overloaded' })
  const fromWorker = await node.request(1, 'ask-n2')
  assert.deepEqual(fromWorker, { ok: true, data: { ok: false, reason: 'overloaded' } })
})

test('a message that is too long for a frame is dropped without the rest of its batch', async () => {
  const node = await joinNode(new LoopbackNetwork(), N1)
  const frames: Uint8Array[] = []
  const send = (_to: NodeName, _lane: string, frame: Uint8Array) => frames.push(frame) > 0
  node.attach({ send, reject: assert.fail, peers: () => [], close: async () => {} })
  node.up(identityOf(N2))
  // All three are long enough for the bulk lane, and so share a batch.
  for (const length of [5000, MAX_FRAME_BYTES, 5000])
    node.external.send(refOf('echo', 'a', N2), normal('x'.repeat(length)))
  const count = () => frames.flatMap((frame) => decodeFrame(frame, 1).tuples).length
  await until(
    10_000,
    () => `${count()} messages were sent`,
    () => count() === 2,
  )
})

/** Delivers one frame from n2, and returns the reason for which the node rejects that peer. */
async function rejectionFor(frame: Uint8Array): Promise<string> {
  const network = new LoopbackNetwork()
  const node = await joinNode(network, N1)
  const rejected = new Promise<string>((resolve) => {
    node.attach({
      send: () => false,
      reject: (peer, reason) => resolve(`${peer}: ${reason}`),
      peers: () => [],
      close: async () => {},
    })
  })
  node.frame(identityOf(N2), 'raft', frame)
  return rejected
}

const frameOf = (shard: number, ...tuples: unknown[]): Uint8Array =>
  encodeFrames(shard, 'raft', tuples)[0] as Uint8Array

test('an invalid frame header closes the link', async () => {
  assert.match(await rejectionFor(new Uint8Array(100)), /^n2: malformed message: frame.magic/)
})

test('a frame that a worker cannot decode closes the link', async () => {
  const tuple = new Codec([counter]).encode({
    type: 'request',
    id: 1,
    run: 1,
    to: counter.ref(N1, 'c0'),
    from: refOf('x', 'x', N2),
    message: add(1),
  })
  const reason = await rejectionFor(frameOf(1, tuple, tuple.with(9, 'one')))
  assert.equal(reason, 'n2: malformed message: value must be a count')
})

test('a forged sender address closes the link', async () => {
  const forged = new Codec([echo]).encode({
    type: 'message',
    to: refOf('echo'),
    from: refOf('x', 'x', N1),
    message: normal(''),
  })
  assert.equal(
    await rejectionFor(frameOf(0, forged)),
    'n2: expected an envelope from n2, but its address is n1/x/x',
  )
})
