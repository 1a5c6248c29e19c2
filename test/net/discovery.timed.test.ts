/** Discovery, failure detection and reconnection: docs/internals/links.md. */

// @covers src/net

import assert from 'node:assert/strict'
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { describe, it } from 'node:test'
import type { NodeName } from '../../src/base/ids.ts'
import { createIdentity } from '../../src/net/swarm/node-identity.ts'
import type { CachedPeer } from '../../src/net/swarm/swarm-options.ts'
import { freePorts } from '../support/ports.ts'
import {
  allConnected,
  HOST,
  healAfterPartition,
  openCluster,
  openNode,
  type SwarmNode,
  withNodes,
} from './swarm-nodes.ts'

const N1 = 'n1' as NodeName
const N2 = 'n2' as NodeName

describe('discovery', () => {
  it('builds a full mesh from bootstrap addresses alone', () =>
    withNodes(
      () => openCluster(3),
      async (...nodes) => allConnected(nodes),
    ))

  it('finds members that are not in the bootstrap list', async () => {
    const [port = 0] = await freePorts(1)
    await withNodes(
      () => Promise.all(['n1', 'n2', 'n3'].map((n, i) => openNode(n, i ? 0 : port, [port]))),
      async (...nodes) => allConnected(nodes),
    )
  })

  it('finds members on wildcard addresses through a name that resolves late', {
    timeout: 60_000,
  }, async () => {
    const [port = 0] = await freePorts(1)
    const queried = new Set<string>()
    const open = (name: string) =>
      openNode(name, name === 'n1' ? port : 0, [], {
        host: '0.0.0.0',
        bootstrap: [`seed.test:${port}`],
        lookup: async () => {
          if (queried.has(name)) return [HOST]
          queried.add(name)
          return []
        },
      })
    await withNodes(
      () => Promise.all(['n1', 'n2', 'n3'].map(open)),
      async (...nodes) => allConnected(nodes),
    )
  })

  it('reconnects from the peer cache without a bootstrap address', async () => {
    let remembered: readonly CachedPeer[] = []
    const identity = createIdentity()
    const [ownPort = 0, peerPort = 0] = await freePorts(2)
    const save = (peers: readonly CachedPeer[]): void => {
      remembered = peers
    }
    const first = { identity, peerCache: { known: [], save } }
    await withNodes(
      async () => [await openNode('n2', peerPort, [])],
      async (other) => {
        const node = await openNode('n1', ownPort, [peerPort], first)
        await allConnected([node, other as SwarmNode])
        await node.links.close()
        await other?.recorder.disconnected(N1)
        assert.deepEqual(
          remembered.map(({ name, host, port }) => ({ name, host, port })),
          [{ name: N2, host: HOST, port: peerPort }],
        )
        const second = { identity, peerCache: { known: remembered, save } }
        await withNodes(
          async () => [await openNode('n1', ownPort, [], second)],
          async (restarted) => allConnected([restarted as SwarmNode, other as SwarmNode]),
        )
      },
    )
  })

  it('reports a port that is in use', async () => {
    await withNodes(
      () => openCluster(1),
      async (holder) => {
        const port = holder?.links.address.port as number
        await assert.rejects(openNode('n2', port, []), {
          message: `UDP port ${HOST}:${port} is in use by another process; stop it, or set another links.port`,
        })
      },
    )
  })

  it('reports a host that is not local', async () => {
    await assert.rejects(
      openNode('n1', 1234, [], { host: '192.0.2.1' }),
      /192\.0\.2\.1 is not an address of this machine/,
    )
  })

  it('immediately replaces the link of a restarted peer', async () => {
    const ports = await freePorts(2)
    const identity = createIdentity()
    const open = () => openNode('n2', ports[1] as number, ports, { identity })
    await withNodes(
      async () => [await openNode('n1', ports[0] as number, ports)],
      async (node) => {
        for (let restart = 1; restart <= 3; restart++) {
          const peer = await open()
          await allConnected([node as SwarmNode, peer])
          await peer.links.close()
          await node?.recorder.disconnected(N2)
        }
      },
    )
  })
})

describe('disconnection and reconnection', { concurrency: true }, () => {
  it('reconnects within five seconds of a healed partition', () =>
    withNodes(
      () => openCluster(2),
      async (a, b) => {
        await allConnected([a as SwarmNode, b as SwarmNode])
        for (let i = 0; i < 2; i++) {
          const ms = await healAfterPartition(a as SwarmNode, b as SwarmNode, 100 + 700 * i)
          assert.ok(ms < 5_000, `took ${ms} ms`)
        }
      },
    ))

  it('backs off from a peer that is rejected repeatedly', () =>
    withNodes(
      () => openCluster(2),
      async (a, b) => {
        await a?.recorder.connected(N2)
        const startMs = performance.now()
        for (let reconnects = 0; reconnects < 4; reconnects++) {
          a?.links.reject(N2, 'as always')
          await a?.recorder.connected(N2)
        }
        const ms = performance.now() - startMs
        assert.ok(ms >= 1_000, `reconnected four times in ${ms} ms`)
        assert.equal(b?.recorder.frames.length, 0)
      },
    ))

  it('disconnects a suspended peer and reconnects when it resumes', () =>
    withChild(async (node, child) => {
      child.kill('SIGSTOP')
      const stoppedMs = performance.now()
      await node.recorder.disconnected(N2)
      assert.ok(performance.now() - stoppedMs <= 3_000)
      child.kill('SIGCONT')
      const resumedMs = performance.now()
      await node.recorder.connected(N2)
      assert.ok(performance.now() - resumedMs <= 5_000)
    }))

  it('detects a killed peer within three seconds', () =>
    withChild(async (node, child) => {
      child.kill('SIGKILL')
      const killedMs = performance.now()
      await node.recorder.disconnected(N2)
      const ms = performance.now() - killedMs
      assert.ok(ms <= 3_000, `noticed after ${ms} ms`)
    }))
})

describe('lanes', () => {
  it('queued bulk frames do not delay the raft lane', () =>
    withNodes(
      () => openCluster(2),
      async (a, b) => {
        await allConnected([a as SwarmNode, b as SwarmNode])
        let bulk = 0
        while (a?.links.send(N2, 'bulk', new Uint8Array(256 * 1024))) bulk++
        assert.ok(bulk > 8)
        assert.ok(a?.links.send(N2, 'raft', Uint8Array.of(1)))
        await b?.recorder.until(() => b.recorder.frames.length === bulk + 1, 'all frames')
        const position = b?.recorder.frames.findIndex(({ lane }) => lane === 'raft') ?? bulk
        assert.ok(
          position < bulk / 2,
          `the raft frame arrived after ${position} of ${bulk} bulk frames`,
        )
      },
    ))
})

/** Runs `body` with a local node connected to n2 in a child process, then kills the child. */
async function withChild(body: (node: SwarmNode, child: ChildProcess) => Promise<void>) {
  const ports = await freePorts(2)
  const child = fork(new URL('./peer-process.ts', import.meta.url), ports.map(String))
  try {
    await withNodes(
      async () => [await openNode('n1', ports[0] as number, ports)],
      async (node) => {
        await node?.recorder.connected(N2)
        await body(node as SwarmNode, child)
      },
    )
  } finally {
    if (child.exitCode === null && child.signalCode === null) {
      child.kill('SIGKILL')
      await once(child, 'exit')
    }
  }
}
