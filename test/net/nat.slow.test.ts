/** Links across real NATs and firewalls: docs/internals/links.md. */

// @covers src/net/swarm

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import type { NatType } from '../../src/net/link.ts'
import { Lab, NEEDS_LAB } from '../support/lab.ts'
import { LabNode, linked, PORT, startLabDht, startLabNodes } from './lab-nodes.ts'

async function openLab(t: TestContext): Promise<Lab> {
  const lab = await Lab.create()
  t.after(() => lab.close())
  return lab
}

const detects = (node: LabNode, nat: NatType): Promise<void> =>
  node.until(`NAT type ${nat}`, ({ network }) => network.nat === nat)

async function uses(a: LabNode, b: LabNode, transport: string): Promise<void> {
  await a.until(`a link over ${transport}`, () => a.linkTo(b)?.transport === transport)
  await linked(a, b, 'direct')
}

describe('NAT traversal', { ...NEEDS_LAB, concurrency: 2 }, () => {
  it('punches through NATs and firewalls, and then needs no helper', async (t) => {
    const kinds = ['public', 'port-changing', 'port-preserving', 'firewall'] as const
    const [server, a, b, c] = await startLabNodes(await openLab(t), kinds)
    await Promise.all([linked(a, b, 'punched'), linked(a, c, 'punched'), linked(b, c, 'punched')])
    await Promise.all([detects(server, 'none'), detects(c, 'firewall')])
    await Promise.all([detects(a, 'consistent'), detects(b, 'consistent')])
    await linked(server, a, 'direct')
    assert.deepEqual([a.linkTo(server)?.reachable, server.linkTo(a)?.reachable], [true, false])
    assert.deepEqual(a.state?.network.addresses, [server.linkTo(a)?.address])
    await server.child.stop('SIGKILL')
    await a.until('a failure', () => a.linkTo(server)?.failure?.cause === 'no-answer')
    await linked(a, b, 'punched')
  })

  it('punches and relays through a node whose own links use TCP', async (t) => {
    const kinds = ['public', 'port-preserving', 'port-changing', 'symmetric'] as const
    const [server, a, b, c] = await startLabNodes(await openLab(t), kinds, { tcp: true })
    await Promise.all([a, b, c].map((node) => uses(node, server, 'tcp')))
    await Promise.all([linked(a, b, 'punched'), linked(b, c, 'relayed', server)])
  })

  it('falls back to UDP while TCP is blocked, and stays on TCP while UDP is', async (t) => {
    const [a, b] = await startLabNodes(await openLab(t), ['public', 'public'], { tcp: true })
    await uses(a, b, 'tcp')
    await a.host.blockTcp(true)
    await uses(a, b, 'udp')
    await a.host.blockTcp(false)
    await uses(a, b, 'tcp')
    await detects(a, 'none')
    const downs = a.state?.downs
    await a.host.blockUdp(true)
    // The signal lane closes, and returns once UDP works again.
    await detects(a, 'unknown')
    await a.host.blockUdp(false)
    await detects(a, 'none')
    assert.equal(a.state?.downs, downs)
  })

  it('connects nodes behind the same NAT at their inside addresses', async (t) => {
    const [server, a] = await startLabNodes(await openLab(t), ['public', 'symmetric'])
    const bootstrap = [`${server.host.address}:${PORT}`]
    await linked(a, new LabNode('n3', a.host, { port: PORT + 1, bootstrap }), 'direct')
  })

  it('relays between symmetric NATs, and moves to another relay', async (t) => {
    const kinds = ['public', 'public', 'symmetric', 'symmetric'] as const
    const [first, second, a, b] = await startLabNodes(await openLab(t), kinds)
    await linked(a, b, 'relayed')
    await detects(a, 'symmetric')
    const [used, spare] = a.linkTo(b)?.relay === first.name ? [first, second] : [second, first]
    await used.child.stop('SIGKILL')
    await linked(a, b, 'relayed', spare)
  })

  it('relays only for admitted peers, and only until a direct route opens', async (t) => {
    const lab = await openLab(t)
    const [relay, a, b] = await startLabNodes(lab, ['public', 'public', 'public'])
    await linked(a, b, 'direct')
    await lab.separate(a.host, b.host, true)
    await linked(a, b, 'relayed', relay)
    await lab.separate(a.host, b.host, false)
    await linked(a, b, 'direct')
    await lab.separate(a.host, b.host, true)
    await linked(a, b, 'relayed', relay)
    relay.command({ expel: b.name })
    await a.until('a failure', () => a.linkTo(b)?.failure?.cause === 'no-answer')
  })

  it('a full bulk lane does not hold up heartbeats at a slow relay', async (t) => {
    const lab = await openLab(t)
    const [relay, a, b] = await startLabNodes(lab, ['public', 'symmetric', 'symmetric'])
    await lab.shape({ rttMs: 50, loss: 0.005, mbit: 8 })
    await linked(a, b, 'relayed', relay)
    const downs = b.state?.downs
    a.command({ flood: b.name })
    await b.until('a heartbeat to overtake', ({ overtakenBytes }) => overtakenBytes > 3 * 2 ** 20)
    await b.until('bulk frames', ({ bulkBytes }) => bulkBytes > 3 * 2 ** 20)
    assert.equal(b.state?.downs, downs)
    assert.ok((b.linkTo(a)?.rttMs ?? 0) >= 100, 'the round trip covers both legs')
  })

  it('reconnects after an address changes', async (t) => {
    const kinds = ['public', 'public', 'port-changing', 'port-changing'] as const
    const [fixed, server, a, b] = await startLabNodes(await openLab(t), kinds)
    await Promise.all([linked(a, b, 'punched'), linked(a, server, 'direct')])
    await Promise.all([a.host.changeAddress(), server.host.changeAddress()])
    const sees = (self: LabNode, moved: LabNode) =>
      self.until(`the new address of ${moved.name}`, () => {
        const { connected, address } = self.linkTo(moved) ?? {}
        return connected === true && address?.startsWith(`${moved.host.publicAddress}:`) === true
      })
    await Promise.all([sees(fixed, a), sees(b, a), sees(a, server), sees(b, server)])
    await Promise.all([linked(a, b, 'punched'), linked(a, server, 'direct')])
  })

  it('connects through an outside DHT when no member is reachable', async (t) => {
    const lab = await openLab(t)
    const dht = [await startLabDht(lab)]
    const [a, b] = await startLabNodes(lab, ['port-changing', 'port-changing'], { dht })
    await linked(a, b, 'punched')
  })
})
