/** Cluster bootstrap and peer admission, with misconfigured, copied and restarted nodes. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import { ESTABLISHED_MS } from '../../../src/core/membership/admission.ts'
import type { Roster } from '../../../src/core/membership/roster.ts'
import {
  bootstrapCluster,
  handshake,
  handshakeAll,
  linksOf,
  MEMBERS,
  Process,
  start,
  stop,
} from './processes.ts'

describe('bootstrap', () => {
  it('assigns one cluster ID to all members, and links them', () => {
    const nodes = bootstrapCluster()
    assert.equal(new Set(nodes.map(({ disk }) => disk.roster?.clusterId)).size, 1)
    assert.deepEqual(nodes.map(linksOf), [
      ['n2', 'n3'],
      ['n1', 'n3'],
      ['n1', 'n2'],
    ])
  })

  it('waits for every member, because the absent one may hold data', () => {
    const members = ['n1', 'n2', 'n3', 'n4', 'n5']
    const nodes = members.slice(0, 4).map((name) => start(name, { members }))
    handshakeAll(nodes)
    assert.ok(nodes.every(({ disk }) => disk.roster === undefined))
    assert.deepEqual(nodes[0]?.admission.missing(8000), ['n5'])
  })

  it('does not count a member that has gone away', () => {
    const n1 = start('n1')
    handshake(n1, start('n2'), 0)
    handshake(n1, start('n3'), 60_000)
    assert.equal(n1.disk.roster, undefined)
  })

  it('makes empty nodes exit that were added to the config of an existing cluster', () => {
    const old = start('n3', { members: ['n3'] })
    const added = [start('n1'), start('n2')]
    handshakeAll([...added, old])
    for (const { exit, disk } of added) {
      assert.match(exit ?? '', /cluster\.nodes is \[n1, n2, n3\] on this node, but \[n3\] on n3/)
      assert.equal(disk.roster, undefined)
    }
    assert.equal(old.exit, undefined)
  })

  it('makes the one node exit that a majority of empty nodes disagrees with', () => {
    const nodes = [start('n1', { access: 'open' }), start('n2'), start('n3')]
    handshakeAll(nodes)
    assert.deepEqual(
      nodes.map(({ exit }) => exit !== undefined),
      [true, false, false],
    )
  })

  it('keeps a sole member from bootstrapping when a peer expects to bootstrap with it', () => {
    const alone = new Process('n1', { members: ['n1'] })
    handshake(alone, start('n2'))
    assert.match(alone.exit ?? '', /cluster\.nodes/)
  })
})

describe('a misconfigured process exits, and the cluster keeps its links', () => {
  type ProcessFactory = (n2: Process) => Process
  const additionalProcesses: Record<string, readonly [ProcessFactory, RegExp]> = {
    'a copied config': [() => start('n2', { address: 'other' }), /n2 is already running at n2/],
    'a copied config with --rejoin': [
      () => start('n2', { address: 'other', rejoin: true }),
      /already running/,
    ],
    'a copied data directory': [
      ({ disk }) => start('n2', { address: 'other', disk: structuredClone(disk) }),
      /already running/,
    ],
    'a node outside cluster.nodes': [() => start('s1'), /s1 is not a member.*plasma invite/],
    'a node with open access': [
      () => start('s1', { access: 'open' }),
      /access is open.*set it to iam/,
    ],
  }
  for (const [name, [make, reason]] of Object.entries(additionalProcesses)) {
    it(name, () => {
      const nodes = bootstrapCluster()
      const misconfigured = make(nodes[1])
      handshakeAll([misconfigured, nodes[0], nodes[2]])
      assert.match(misconfigured.exit ?? '', reason)
      assert.deepEqual(linksOf(nodes[0]), ['n2', 'n3'])
      assert.ok(nodes.every(({ exit }) => exit === undefined))
    })
  }

  const replacementProcesses: Record<string, readonly [ProcessFactory, RegExp]> = {
    'an empty data directory': [() => start('n2'), /is empty.*--rejoin/],
    'an outdated data directory': [
      ({ disk }) => start('n2', { disk: { ...disk, starts: [] } }),
      /outdated copy.*--rejoin/,
    ],
    'the data directory of another cluster': [
      () => start('n2', { disk: bootstrapCluster()[1].disk }),
      /belongs to cluster id-/,
    ],
    'changed settings': [({ disk }) => start('n2', { disk, access: 'open' }), /--update-settings/],
  }
  for (const [name, [make, reason]] of Object.entries(replacementProcesses)) {
    it(name, () => {
      const [n1, n2, n3] = bootstrapCluster()
      stop(n2, [n1, n3])
      const misconfigured = make(n2)
      handshakeAll([misconfigured, n1, n3])
      assert.match(misconfigured.exit ?? '', reason)
      assert.deepEqual([linksOf(n1), n1.exit, n3.exit], [['n3'], undefined, undefined])
      assert.ok(
        handshake(start('n2', { disk: n2.disk }), n1),
        'the right directory is accepted again',
      )
    })
  }
})

describe('two processes of one name that start together', () => {
  for (const order of ['older first', 'newer first']) {
    /** Each of the two contacts a different peer first. */
    const race = (duplicates: Process[], [a, b]: [Process, Process]): void => {
      const [one, other] = (order === 'older first' ? duplicates : duplicates.toReversed()) as [
        Process,
        Process,
      ]
      handshake(one, other)
      // Both processes learn of both peers before any link is established.
      for (const duplicate of duplicates)
        for (const peer of [a, b])
          duplicate.admission.admit({ ...peer.admission.profile(0), running: false }, 0)
      handshake(one, a)
      handshake(other, b)
      handshakeAll([...duplicates, a, b], 1000, 15)
      const survivors = [...duplicates, a, b].filter(({ exit }) => exit === undefined)
      assert.deepEqual(
        survivors.map((node) => linksOf(node).length),
        [2, 2, 2],
      )
    }

    it(`bootstrap one cluster, ${order}`, () => {
      race(
        [start('n1', { address: 'one' }), start('n1', { address: 'other' })],
        [start('n2'), start('n3')],
      )
    })

    it(`do not divide the peers between two copies of a directory, ${order}`, () => {
      const [n1, n2, n3] = bootstrapCluster()
      const copy = start('n2', { disk: structuredClone(n2.disk), address: 'other' })
      const restarted = ({ name, disk }: Process): Process => start(name, { disk })
      race([copy, restarted(n2)], [restarted(n1), restarted(n3)])
      assert.match(copy.exit ?? '', /already running/)
    })
  }
})

describe('the directory of a one-node cluster under a longer cluster.nodes', () => {
  const edited = (name: string): Process => {
    const { disk } = start(name, { members: [name] })
    return new Process(name, { disk, members: [name], configured: MEMBERS })
  }

  it('does not start beside a listed node with other data', () => {
    const [first, second] = [edited('n1'), edited('n2')]
    first.admission.run()
    handshake(first, second)
    assert.match(second.exit ?? '', /belongs to cluster.*does not merge clusters/)
    handshake(first, edited('n3'))
    assert.equal(first.exit, undefined)
  })

  it('stops serving once the cluster of its config has a majority', () => {
    const [n1, , n3] = bootstrapCluster()
    const misconfigured = edited('n2')
    misconfigured.admission.run()
    handshakeAll([misconfigured, n1], ESTABLISHED_MS)
    assert.equal(misconfigured.exit, undefined)
    handshakeAll([misconfigured, n1, n3], 2 * ESTABLISHED_MS)
    assert.match(misconfigured.exit ?? '', /belongs to cluster/)
    assert.deepEqual([n1.exit, n3.exit], [undefined, undefined])
  })
})

describe('a healthy node', () => {
  it('is not stopped at its restart by an established node of its name in another cluster', () => {
    const [n1, n2] = bootstrapCluster()
    const restarted = start('n2', { disk: n2.disk })
    handshake(restarted, start('n2', { members: ['n2'], address: 'other' }))
    assert.ok(handshake(restarted, n1))
  })

  it('replaces its old link at once after a restart at the same address', () => {
    const [n1, n2] = bootstrapCluster()
    assert.ok(handshake(start('n2', { disk: n2.disk }), n1))
  })

  it('is accepted at a new address once its old link has ended', () => {
    const [n1, n2] = bootstrapCluster()
    const moved = start('n2', { disk: n2.disk, address: 'new' })
    assert.equal(handshake(moved, n1, 0), false)
    stop(n2, [n1])
    assert.ok(handshake(moved, n1, 3000))
  })

  it('is not stopped by another cluster with the same node names', () => {
    const nodes = [...bootstrapCluster(), ...bootstrapCluster()]
    handshakeAll(nodes)
    assert.ok(nodes.every(({ exit }) => exit === undefined))
  })

  it('gets its link back from a copy that a peer accepted by mistake', () => {
    const [, n2, n3] = bootstrapCluster()
    stop(n2, [n3])
    const copy = start('n2', { disk: structuredClone(n2.disk), address: 'other' })
    assert.ok(handshake(copy, n3))
    handshakeAll([n2, n3], 2 * ESTABLISHED_MS)
    stop(copy, [n3])
    assert.ok(handshake(n2, n3, 3 * ESTABLISHED_MS))
  })

  it('rejoins only when a majority is up', () => {
    const [n1, n2, n3] = bootstrapCluster()
    stop(n2, [n1, n3])
    const restarted = start('n2', { rejoin: true })
    handshakeAll([restarted, n1])
    assert.equal(restarted.disk.roster, undefined)
    handshakeAll([restarted, n1, n3], 8000)
    assert.deepEqual(linksOf(restarted), ['n1', 'n3'])
  })
})

it('links only equal cluster IDs and settings, and never stops an established node', () => {
  const stray = fc.record({
    name: fc.constantFrom(...MEMBERS, 's1'),
    members: fc.constantFrom(MEMBERS, ['n1'], ['n2'], [...MEMBERS, 's1']),
    access: fc.constantFrom('iam', 'open'),
    rejoin: fc.boolean(),
    disk: fc.constantFrom('empty', 'copy', 'foreign'),
  })
  const pairs = fc.array(fc.tuple(fc.nat(), fc.nat()), { minLength: 60, maxLength: 200 })
  fc.assert(
    fc.property(fc.array(stray, { minLength: 1, maxLength: 5 }), pairs, (strays, handshakes) => {
      const healthy = bootstrapCluster()
      const all = [...healthy]
      for (const [i, { name, disk: kind, ...setup }] of strays.entries()) {
        const source = (kind === 'copy' ? healthy : bootstrapCluster()).find(
          (node) => node.name === name,
        )
        const disk = kind === 'empty' || !source ? {} : { disk: structuredClone(source.disk) }
        all.push(start(name, { ...setup, ...disk, address: `stray${i}` }))
      }
      for (const [step, [i, j]] of handshakes.entries()) {
        const [a, b] = [all[i % all.length], all[j % all.length]] as [Process, Process]
        if (a === b || !handshake(a, b, 2 * ESTABLISHED_MS + step * 200)) continue
        assert.ok(
          a.disk.roster !== undefined && a.disk.roster.clusterId === b.disk.roster?.clusterId,
        )
        assert.deepEqual(a.admission.profile(0).config, b.admission.profile(0).config)
      }
      for (const node of healthy) {
        assert.equal(node.exit, undefined)
        const others = MEMBERS.filter((name) => name !== node.name)
        assert.ok(others.every((name) => linksOf(node).includes(name)))
      }
    }),
  )
})

describe('a restored node', () => {
  it('bootstraps as the only voter once all members are up, and the others join it', () => {
    const [n1, n2, n3] = [new Process('n1', { restored: true }), start('n2'), start('n3')]
    handshakeAll([n2, n3])
    handshakeAll([n1, n2], 10_000)
    assert.ok([n1, n2, n3].every(({ disk }) => disk.roster === undefined))
    handshakeAll([n1, n2, n3], 20_000)
    n1.admission.run()
    handshakeAll([n1, n2, n3], 30_000)
    assert.deepEqual(linksOf(n3), ['n1', 'n2'])
    assert.deepEqual(
      n3.disk.roster?.members.map(({ name, state, incarnation }) => [name, state, incarnation]),
      [
        ['n1', 'active', ''],
        ['n2', 'joining', `disk-${n2.disk.key}`],
        ['n3', 'joining', `disk-${n3.disk.key}`],
      ],
    )
  })

  it('exits if it meets a survivor of the old cluster, and joins nothing', () => {
    const [old, survivor] = bootstrapCluster()
    stop(old, [survivor])
    const n1 = new Process('n1', { restored: true })
    handshakeAll([n1, survivor], 10_000)
    assert.match(n1.exit ?? '', /n1 holds a restored backup, but n2 belongs to cluster id-/)
    assert.equal(n1.disk.roster, undefined)
  })

  it('is not stopped by a survivor once it serves alone', () => {
    const members = ['n1']
    const old = start('n1', { members })
    const disk = { key: 'survivor', roster: old.disk.roster as Roster, starts: [], lastStarts: [] }
    const n1 = start('n1', { members, restored: true })
    assert.equal(handshake(n1, start('n2', { members, disk })), false)
    assert.equal(n1.exit, undefined)
  })
})
