/** Link admission: docs/internals/links.md. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { NodeName } from '../../src/base/ids.ts'
import { NOOP_LOG } from '../../src/base/ports.ts'
import { VERSIONS } from '../../src/base/versions.ts'
import { Dialer, openEndpoint } from '../../src/net/swarm/endpoint.ts'
import { decodeHello, encodeHello } from '../../src/net/swarm/handshake.ts'
import { raftKeys, rendezvousKeys } from '../../src/net/swarm/identity.ts'
import { createIdentity } from '../../src/net/swarm/node-identity.ts'
import type { CachedPeer } from '../../src/net/swarm/swarm-options.ts'
import { freePorts } from '../support/ports.ts'
import {
  allConnected,
  HOST,
  openCluster,
  openNode,
  SECRET,
  type SwarmNode,
  withNodes,
} from './swarm-nodes.ts'

const FRAME = Uint8Array.of(1, 2, 3)

/** Opens two nodes that bootstrap from each other, each with its own options. */
async function pair(
  first: Parameters<typeof openNode>[3],
  second: Parameters<typeof openNode>[3],
): Promise<SwarmNode[]> {
  const ports = await freePorts(2)
  return Promise.all([
    openNode('n1', ports[0] as number, ports, first),
    openNode('n2', ports[1] as number, ports, second),
  ])
}

async function bothRejected(a: SwarmNode, b: SwarmNode): Promise<void> {
  const rejectedAt = ({ recorder, rejections }: SwarmNode) =>
    recorder.until(() => rejections.length > 0, 'a rejection')
  await Promise.all([rejectedAt(a), rejectedAt(b)])
}

describe('link admission', () => {
  it('both ends reject a wrong secret, and no frame is sent or delivered', () =>
    withNodes(
      () => pair({}, { secrets: ['another secret'] }),
      async (right, wrong) => {
        await bothRejected(right as SwarmNode, wrong as SwarmNode)
        assert.equal(wrong?.rejections[0]?.cause, 'secret')
        assert.equal(wrong?.links.send('n1' as NodeName, 'raft', FRAME), false)
        assert.equal(right?.links.send('n2' as NodeName, 'raft', FRAME), false)
        assert.deepEqual([right?.recorder.ups, wrong?.recorder.ups], [[], []])
        assert.deepEqual([right?.recorder.frames, wrong?.recorder.frames], [[], []])
      },
    ))

  it('reports every rejection to the node but rate-limits the log', () => {
    let lines = 0
    const log = { ...NOOP_LOG, warn: () => lines++ }
    return withNodes(
      () => pair({}, { secrets: ['another secret'], log }),
      (_, { recorder, rejections }) =>
        recorder.until(() => rejections.length > lines, 'more rejections than log lines'),
    )
  })

  it('admits a node once its secret is corrected', async () => {
    const ports = await freePorts(2)
    await withNodes(
      async () => [await openNode('n1', ports[0] as number, ports)],
      async (right) => {
        const identity = createIdentity()
        const port = ports[1] as number
        const wrong = await openNode('n2', port, ports, { identity, secrets: ['not the secret'] })
        await bothRejected(right as SwarmNode, wrong)
        await wrong.links.close()
        await withNodes(
          async () => [await openNode('n2', port, ports, { identity })],
          async (corrected) => {
            await allConnected([right as SwarmNode, corrected as SwarmNode])
            corrected?.links.send('n1' as NodeName, 'raft', FRAME)
            await right?.recorder.until(() => right.recorder.frames.length === 1, 'a frame')
          },
        )
      },
    )
  })

  it('connects nodes during secret rotation', () =>
    withNodes(
      () => pair({ secrets: ['the old secret', SECRET] }, { secrets: [SECRET, 'the next one'] }),
      async (...nodes) => allConnected(nodes),
    ))

  it('rejects a node of another cluster and names that cluster', () =>
    withNodes(
      () => pair({}, { cluster: 'other' }),
      async (a, b) => {
        await bothRejected(a as SwarmNode, b as SwarmNode)
        assert.equal(a?.rejections[0]?.cause, 'cluster')
        assert.equal(a?.rejections[0]?.name, 'n2')
        assert.match(a?.rejections[0]?.reason ?? '', /cluster other/)
        assert.deepEqual([a?.recorder.ups, b?.recorder.ups], [[], []])
      },
    ))

  it('rejects a node without a common cluster version', () =>
    withNodes(
      () => pair({}, { versions: { min: VERSIONS.max + 1, max: 99 } }),
      async (a, b) => {
        await bothRejected(a as SwarmNode, b as SwarmNode)
        assert.equal(a?.rejections[0]?.cause, 'version')
        assert.match(a?.rejections[0]?.reason ?? '', / to 99/)
        assert.deepEqual(a?.recorder.ups, [])
      },
    ))

  it('negotiates the highest common version', () =>
    withNodes(
      () => pair({}, { versions: { min: 1, max: VERSIONS.max + 1 } }),
      async (...nodes) => {
        await allConnected(nodes)
        for (const { recorder } of nodes) assert.equal(recorder.ups.length, 1)
      },
    ))

  it('calls admit and sends the reason for a rejection to the peer', () =>
    withNodes(
      () => pair({ admit: () => ({ type: 'reject', reason: 'n2 is pinned to another key' }) }, {}),
      async (a, b) => {
        await bothRejected(a as SwarmNode, b as SwarmNode)
        const rejection = b?.rejections[0]
        assert.equal(rejection?.cause, 'identity')
        assert.equal(rejection?.byPeer, true)
        assert.equal(rejection?.reason, 'n2 is pinned to another key')
        assert.deepEqual([a?.recorder.ups, b?.recorder.ups], [[], []])
      },
    ))

  it("rejects a node that claims another node's public key", () =>
    withNodes(
      () =>
        pair(
          { admit: () => assert.fail('admit saw an unproved key') },
          { identity: { ...createIdentity(), publicKey: createIdentity().publicKey } },
        ),
      async (honest) => {
        const { recorder, rejections } = honest as SwarmNode
        await recorder.until(() => rejections.length > 0, 'a rejection')
        assert.deepEqual(
          [rejections[0]?.reason, recorder.ups],
          ['the peer does not own the key that it claims', []],
        )
      },
    ))

  it('dials the members that it is given, and forgets other nodes', async () => {
    const [port = 0, memberPort = 0, formerPort = 0] = await freePorts(3)
    const former = {
      name: 'n3' as NodeName,
      publicKey: createIdentity().publicKey,
      host: HOST,
      port: formerPort,
    }
    let saved: readonly CachedPeer[] = []
    const peerCache = {
      known: [former],
      save: (peers: readonly CachedPeer[]) => {
        saved = peers
      },
    }
    await withNodes(
      async () => [
        await openNode('n1', port, [], { peerCache }),
        await openNode('n2', memberPort, []),
      ],
      async (node, { name, options, links }) => {
        node.links.setMembers([
          { name, publicKey: options.identity.publicKey, addresses: [links.address] },
        ])
        await node.recorder.connected(name)
        assert.deepEqual(
          saved.map((peer) => peer.name),
          ['n2'],
        )
      },
    )
  })

  it('drops a cached peer that is no longer admitted', async () => {
    const ports = await freePorts(2)
    const identity = createIdentity()
    const row = {
      name: 'n2' as NodeName,
      publicKey: identity.publicKey,
      host: HOST,
      port: ports[1] as number,
    }
    const saved: (readonly CachedPeer[])[] = []
    const options = {
      admit: () => ({ type: 'reject', reason: 'n2 was removed' }) as const,
      peerCache: { known: [row], save: (peers: readonly CachedPeer[]) => saved.push(peers) },
    }
    await withNodes(
      async () => [
        await openNode('n2', ports[1] as number, [], { identity }),
        await openNode('n1', ports[0] as number, [], options),
      ],
      async (removed, member) => {
        await bothRejected(removed as SwarmNode, member as SwarmNode)
        assert.deepEqual(saved, [[]])
      },
    )
  })

  it('sends no proofs to an unauthenticated peer', () =>
    withNodes(
      () => openCluster(1),
      async (node) => {
        const { dht } = await openEndpoint(HOST, 0)
        const dialer = new Dialer(dht)
        try {
          const keys = raftKeys(createIdentity().seed)
          const addresses = [(node as SwarmNode).links.address]
          const lane = await dialer.dial(rendezvousKeys().publicKey, keys, addresses)
          assert.ok(lane)
          lane.writeHandshake(
            encodeHello({
              protocol: 'plasma link',
              minVersion: 1,
              maxVersion: 1,
              purpose: 'rendezvous',
              proofs: [new Uint8Array(32)],
            }),
          )
          assert.deepEqual(decodeHello(await lane.readHandshake()).proofs, [])
          await assert.rejects(lane.readHandshake(), 'the node closes the connection')
        } finally {
          await dht.destroy({ force: true })
        }
      },
    ))

  it('closes the connection on a malformed hello', () =>
    withNodes(
      () => openCluster(1),
      async (node) => {
        const { dht } = await openEndpoint(HOST, 0)
        const dialer = new Dialer(dht)
        try {
          const { links, options } = node as SwarmNode
          const key = Buffer.from(options.identity.publicKey, 'hex')
          const keys = raftKeys(createIdentity().seed)
          const lane = await dialer.dial(key, keys, [links.address])
          assert.ok(lane)
          lane.writeHandshake(Uint8Array.of(0xc1, 1, 2, 3))
          await assert.rejects(lane.readHandshake())
        } finally {
          await dht.destroy({ force: true })
        }
      },
    ))
})
