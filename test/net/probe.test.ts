/** Probes of real links on loopback. */

import assert from 'node:assert/strict'
import { after, describe, it } from 'node:test'
import DHT from 'hyperdht'
import { probeKeys } from '../../src/net/swarm/identity.ts'
import { Lane } from '../../src/net/swarm/lane.ts'
import { MAX_PROBES } from '../../src/net/swarm/probe.ts'
import { Prober } from '../../src/net/swarm/prober.ts'
import type { SwarmOptions } from '../../src/net/swarm/swarm-options.ts'
import { HOST, openNode, SECRET } from './swarm-nodes.ts'

describe('a probe', () => {
  const prober = new Prober()
  const closers = [() => prober.close()]
  after(() => Promise.all(closers.map((close) => close())))

  async function open(options: Partial<SwarmOptions> = {}) {
    const node = await openNode('n1', 0, [], options)
    closers.push(() => node.links.close())
    return { ...node, address: node.links.address }
  }

  it('describes a node without any effect on it', async () => {
    const greeting = new Uint8Array(100_000).fill(7)
    const node = await open({ greeting: () => greeting, admit: () => assert.fail('admitted') })
    const ping = await prober.ping(node.address, [])
    assert.equal(ping.type === 'pong' && ping.observed?.host, HOST)
    const reply = await prober.probe(node.address, ['an older secret', SECRET])
    assert.deepEqual(reply?.details, { cluster: 'test', greeting, clockOffsetMs: 0 })
    assert.deepEqual([node.links.peers(), node.rejections], [[], []])
  })

  it('learns only the versions without the secret', async () => {
    const versions = { min: 900, max: 901 }
    const node = await open({ versions, greeting: () => assert.fail('revealed') })
    const reply = await prober.probe(node.address, ['another secret'])
    assert.deepEqual([reply?.versions, reply?.details], [versions, undefined])
  })

  it('measures the clock of a node of any version', async () => {
    const clock = { monotonicMs: () => 0, wallMs: () => Date.now() - 3_600_000 }
    const node = await open({ clock, versions: { min: 900, max: 900 } })
    const reply = await prober.probe(node.address, [SECRET])
    assert.equal(Math.round((reply?.details?.clockOffsetMs ?? 0) / 60_000), -60)
  })

  it('displaces idle connections', async () => {
    const node = await open()
    const dht = new DHT({ bootstrap: [], ephemeral: true })
    closers.push(() => dht.destroy({ force: true }))
    const streams = Array.from({ length: MAX_PROBES }, () =>
      dht.connect(probeKeys().publicKey, { relayAddresses: [node.address] }),
    )
    const lanes = streams.map((stream) => new Lane(stream, 'outbound'))
    await Promise.all(
      streams.map(
        (stream) =>
          new Promise<void>((resolve, reject) => stream.on('open', resolve).on('error', reject)),
      ),
    )
    assert.ok((await prober.probe(node.address, [SECRET]))?.details)
    assert.equal(lanes.filter(({ closed }) => closed).length, 1)
  })
})
