/** The audit of a node: what it answered for is in its chain, after whatever happened to the node. */

import assert from 'node:assert/strict'
import { beforeEach, describe, it } from 'node:test'
import { deleteOf, putOf } from '../../../src/actors/chainfire/system/requests.ts'
import { SYSTEM } from '../../../src/actors/flaredb/options.ts'
import { AUDIT } from '../../../src/actors/iam/audit/options.ts'
import { Ledger } from '../../../src/api/iam/state/ledger.ts'
import { LedgerFace } from '../../../src/api/iam/state/ledger-face.ts'
import { type NodeName, nodeName } from '../../../src/base/ids.ts'
import type { Checkpoint } from '../../../src/core/audit/checkpoint.ts'
import { ANY_RECORD, type AuditFilter } from '../../../src/core/audit/filter.ts'
import { type AuditRecord, PLAIN_RECORD } from '../../../src/core/audit/record.ts'
import type { ChainVerdict } from '../../../src/core/audit/verify.ts'
import { good } from '../../../src/core/iam/outcome.ts'
import type { RequestOp } from '../../../src/core/kv/types.ts'
import { address } from '../../../src/runtime/address.ts'
import type { Message } from '../../../src/runtime/message.ts'
import { AuditCheck } from '../../../src/storage/audit-check.ts'
import { linkKey, linkRange } from '../../../src/storage/audit-rows.ts'
import type { Page, StoreOp } from '../../../src/storage/store.ts'
import { checkpointShape, nodeChainKey } from '../../../src/wire/audit-records.ts'
import {
  ADMIN_CHAIN,
  type AdminNote,
  accompanying,
  adminKey,
  HEAD_KEY,
} from '../../../src/wire/iam-ledger.ts'
import type { AuditNoted, AuditPage, AuditRead } from '../../../src/wire/messages/audit.ts'
import { signerOf } from '../../../src/wire/signatures.ts'
import { RegionCluster, type RegionClusterOptions } from '../../support/region-cluster.ts'
import { bytes, range } from '../../support/requests.ts'

const N1 = nodeName('n1')
const AUDITED = {
  signingSeed: new Uint8Array(32).fill(7),
  checkpointMs: 1000,
  checkpointRecords: 100,
  keepBytes: 0,
}

const NOTE: AdminNote = {
  atMs: 1,
  actor: 'user/ada',
  action: 'iam:role:create',
  target: 'role/reader',
  source: '',
  reason: '',
}

const denial = (at: number, id: string): AuditRecord => ({
  ...PLAIN_RECORD,
  atMs: at,
  untilMs: at,
  kind: 'authz',
  principal: { kind: 'user', id },
  action: 'kv:key:read',
  resource: { kind: 'key', id: 'secret', org: 'acme' },
  outcome: 'denied',
  reason: 'no-permission',
  details: { attempt: at },
})

class AuditWorld {
  readonly cluster: RegionCluster

  constructor(options: Partial<RegionClusterOptions> = {}) {
    this.cluster = new RegionCluster({ nodes: 3, audit: AUDITED, ...options })
  }

  async ask(message: Message, node: NodeName = N1): Promise<Message> {
    const outside = this.cluster.node(N1).outside(1)
    const asked = outside.ask(address(node, AUDIT, node), message, 5000)
    const outcome = await this.cluster.answer(asked)
    assert.ok(outcome.ok, outcome.ok ? '' : outcome.reason)
    return outcome.message
  }

  async note(...records: AuditRecord[]): Promise<number> {
    const noted = (await this.ask({ kind: 'audit.note', records } as Message)) as AuditNoted
    assert.equal(noted.kind, 'audit.noted')
    return noted.seq
  }

  async read(
    filter: Partial<AuditFilter>,
    more: Partial<AuditRead> = {},
    node = N1,
  ): Promise<AuditPage> {
    const read = { kind: 'audit.read', filter: { ...ANY_RECORD, ...filter }, order: 'oldest' }
    return (await this.ask(
      { ...read, from: undefined, limit: 100, ...more } as Message,
      node,
    )) as AuditPage
  }

  /** What the group keeps of a node's chain. */
  async published(node = N1): Promise<Checkpoint | undefined> {
    const key = nodeChainKey(`${node}/${node}-first`)
    const other = this.cluster.face(nodeName('n2'), SYSTEM)
    const told = await this.cluster.answer(other.range(range(key)))
    assert.ok(told.ok)
    const [found] = told.value.kvs
    return found && checkpointShape.decode(found.value)
  }

  /** As the disk has it, by all that is known of it. */
  async verdict(node = N1): Promise<ChainVerdict> {
    const { store } = this.cluster.node(node)
    const { publicKey } = signerOf(AUDITED.signingSeed)
    const published = await this.published(node)
    const check = new AuditCheck(
      { chain: `${node}/${node}-first`, publicKey },
      (key) => store.get(key),
      published === undefined ? [] : [published],
    )
    const page = await new Promise<Page | undefined>((resolve) =>
      store.scan(linkRange(1, 1e9), { rows: 1e6, bytes: 1e9 }, (_, found) => resolve(found)),
    )
    check.take(page?.rows ?? [])
    return check.close()
  }
}

const named = ({ findings }: ChainVerdict): string[] =>
  findings.map(({ fault, seq, to }) => `${fault} ${seq}${to === seq ? '' : `-${to}`}`)

describe('the audit of a node', () => {
  it('K4 finds records by date behind one with a wrong date', async () => {
    const world = new AuditWorld()
    const [day, now] = [86_400_000, world.cluster.world.clock.wallMs()]
    await world.note(...[now, now + day, now - day, now + 1].map((at) => denial(at, 'eve')))
    for (const order of ['oldest', 'newest'] as const) {
      const filter = { principal: 'user/eve', fromMs: now, toMs: now + 2 }
      assert.equal((await world.read(filter, { order })).records.length, 2, order)
    }
  })

  it('keeps what it answered for, in order, and finds it again', async () => {
    const world = new AuditWorld()
    assert.equal(await world.note(denial(10, 'eve'), denial(20, 'mallory')), 3)
    assert.equal(await world.note(denial(30, 'eve')), 4)
    const all = await world.read({})
    assert.deepEqual(
      all.records.map(([seq, { action }]) => [seq, action]),
      [
        [1, 'audit:chain:begin'],
        [2, 'kv:key:read'],
        [3, 'kv:key:read'],
        [4, 'kv:key:read'],
      ],
    )
    const newest = { order: 'newest', limit: 1 } as const
    const eve = await world.read({ principal: 'user/eve', action: 'kv:*' }, newest)
    assert.deepEqual(eve.records, [[4, denial(30, 'eve')]])
    const before = await world.read({ principal: 'user/eve' }, { ...newest, from: eve.next })
    assert.deepEqual(before.records, [[2, denial(10, 'eve')]])
    assert.deepEqual((await world.read({ outcome: 'allowed', kind: 'authz' })).records, [])
    assert.deepEqual(named(await world.verdict()), [])
  })

  it('goes on behind what it had when the node died, and says that it began anew', async () => {
    const world = new AuditWorld()
    await world.note(denial(10, 'eve'))
    world.cluster.crash(N1)
    world.cluster.start(N1)
    assert.equal(await world.note(denial(20, 'eve')), 4)
    const { records } = await world.read({ kind: 'audit' })
    assert.deepEqual(
      records.map(([seq]) => seq),
      [1, 3],
    )
    assert.deepEqual(named(await world.verdict()), [])
  })

  it('leaves signed words of its chain with the others, so that a lost tail shows', async () => {
    const world = new AuditWorld()
    await world.cluster.leader(20_000, SYSTEM)
    for (let i = 0; i < 5; i++) await world.note(denial(i, 'eve'))
    await world.cluster.until(
      () => world.cluster.node(N1).shard(1).actor(AUDIT, N1) !== undefined,
      'the audit is there',
    )
    await world.cluster.world.advance(5_000)
    assert.equal((await world.published())?.seq, 6)
    // All that this disk says of its end is gone with it.
    const { store } = world.cluster.node(N1)
    const gone = [4, 5, 6].map((seq): StoreOp => ({ type: 'delete', key: linkKey(seq) }))
    await new Promise<void>((resolve) => store.commit(gone, () => resolve()))
    assert.deepEqual(named(await world.verdict()), ['missing 4-6'])
  })

  describe('security 28: the changes of the administration', () => {
    let world: AuditWorld
    const signed = (): unknown => {
      const actor = world.cluster.node(N1).shard(1).actor(AUDIT, N1)
      return (actor?.inspect?.() as { readonly changes?: number } | undefined)?.changes
    }
    /** Three of them, signed. */
    beforeEach(async () => {
      world = new AuditWorld()
      const { cluster } = world
      await cluster.leader(20_000, SYSTEM)
      const options = { node: N1, founders: cluster.names, timeoutMs: 8_000 }
      const ledger = new LedgerFace(new Ledger(cluster.node(N1).outside(1), options))
      for (const id of ['a', 'b', 'c']) {
        const rows = [{ key: `iam/test/${id}`, value: bytes(id) }]
        const made = ledger.change([], () => good({ rows, note: NOTE, value: undefined }))
        assert.ok((await cluster.answer(made)).ok)
      }
      await cluster.until(() => signed() === 3, 'three changes are signed')
    })
    /** By whoever can write to the group. */
    const tamper = async (...success: readonly RequestOp[]): Promise<void> => {
      const request = { compare: [], success, failure: [] }
      const face = world.cluster.face(N1, SYSTEM)
      assert.ok((await world.cluster.answer(face.write({ op: 'txn', request }))).ok)
      await world.cluster.world.advance(5_000)
    }
    const told = async (): Promise<unknown> => {
      const { records } = await world.read({ outcome: 'failed' })
      assert.equal(signed(), 3)
      return records.map(([, { action, reason }]) => [action, reason])
    }
    const alarm = [['audit:changes:verify', 'from change 1 on they are not what was signed']]

    it('are seen to be written anew, though the head was mended', async () => {
      const forged = accompanying(undefined, [], { ...NOTE, actor: 'nobody' })
      await tamper(
        ...forged.flatMap(({ key, value }) => (value === undefined ? [] : putOf(key, value))),
      )
      assert.deepEqual(await told(), alarm)
    })

    it('are seen to have a head or a record that is none: the audit goes on to tell', async () => {
      await tamper(putOf(HEAD_KEY, bytes('x')), putOf(adminKey(4), bytes('y')))
      assert.deepEqual(await told(), [
        ['audit:changes:verify', 'from change 4 on they are not what was signed'],
      ])
    })

    it('are seen to be gone, all of them and their head', async () => {
      const { from, to } = ADMIN_CHAIN
      const request = { key: bytes(from), rangeEnd: bytes(to), prevKv: false }
      await tamper({ op: 'delete-range', request }, deleteOf(HEAD_KEY))
      assert.deepEqual(await told(), alarm)
    })
  })

  it('removes the oldest beyond what it may keep, and signs where it begins since then', async () => {
    const world = new AuditWorld({ audit: { ...AUDITED, keepBytes: 20_000 } })
    const many = Array.from({ length: 500 }, (_, i) => denial(i, 'eve'))
    await world.note(...many)
    await world.cluster.world.advance(5_000)
    const { records } = await world.read({}, { limit: 1 })
    const first = records[0]?.[0] ?? 0
    assert.ok(first > 300 && first < 480, `begins at ${first}`)
    const verdict = await world.verdict()
    assert.deepEqual([named(verdict), verdict.first, verdict.last], [[], first, 501])
  })
})
