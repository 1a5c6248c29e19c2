/** The ledger of IAM over the real group `system`: what was changed, by whom, in one transaction. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { SYSTEM } from '../../../src/actors/flaredb/options.ts'
import { type Decide, Ledger } from '../../../src/api/iam/state/ledger.ts'
import { LedgerFace } from '../../../src/api/iam/state/ledger-face.ts'
import { type NodeName, nodeName } from '../../../src/base/ids.ts'
import { bad, good, type Outcome } from '../../../src/core/iam/outcome.ts'
import {
  ADMIN_CHAIN,
  type AdminNote,
  adminRecordIn,
  HEAD_KEY,
  headIn,
} from '../../../src/wire/iam-ledger.ts'
import { RegionCluster } from '../../support/region-cluster.ts'
import { bytes, text } from '../../support/requests.ts'

const note: AdminNote = {
  atMs: 1_700_000_000_000,
  actor: 'user/ada',
  action: 'iam:role:create',
  target: 'role/reader',
  source: '10.0.0.1',
  reason: '',
}
const ALL = { from: ADMIN_CHAIN.from, to: ADMIN_CHAIN.to, limit: 1_000 }

describe('the ledger', () => {
  const cluster = new RegionCluster({ nodes: 3 })
  const store = nodeName('s1')
  const ledgerOf = (node: NodeName, timeoutMs = 8_000): LedgerFace =>
    new LedgerFace(
      new Ledger(cluster.node(node).outside(1), { node, founders: cluster.names, timeoutMs }),
    )
  const done = async <T>(call: Promise<Outcome<T>>): Promise<T> => {
    const outcome = await cluster.answer(call)
    assert.ok(outcome.ok, outcome.ok ? '' : outcome.problem.text)
    return outcome.value
  }
  /** Counts up a text, which is 0 at first. */
  const counting =
    (key: string, noted = note): Decide<number> =>
    (found) => {
      const value = Number(text(found.get(key)?.value ?? bytes('0'))) + 1
      return good({ rows: [{ key, value: bytes(String(value)) }], note: noted, value })
    }
  const records = async () => {
    const { rows } = await done(ledgerOf(store).page(ALL))
    return rows.map(({ value }) => adminRecordIn(value))
  }

  before(async () => {
    await cluster.leader(20_000, SYSTEM)
    // A store, without a member of the group.
    cluster.start(store)
    await cluster.world.advance(1_000)
  })
  after(() => {
    for (const name of [...cluster.names, store]) if (!cluster.node(name).ended) cluster.crash(name)
  })

  it('security 27: changes from every node what every node reads, and records each change', async () => {
    for (const [at, node] of [...cluster.names, store].entries()) {
      const { value, revision } = await done(ledgerOf(node).change(['iam/a'], counting('iam/a')))
      assert.equal(value, at + 1)
      for (const reader of [...cluster.names, store]) {
        const row = (await done(ledgerOf(reader).read(['iam/a', 'iam/none']))).get('iam/a')
        assert.deepEqual([row && text(row.value), row?.revision], [String(value), revision])
      }
    }
    const told = await records()
    assert.deepEqual(
      told.map(({ number }) => number),
      [1, 2, 3, 4],
    )
    const rows = [{ key: 'iam/a', deleted: false, told: undefined }]
    assert.deepEqual(told[0], { ...note, number: 1, rows })
  })

  it('loses no change and no record when all change the same at once', async () => {
    const before = (await records()).length
    const ledgers = [...cluster.names, store].map((node) => ledgerOf(node))
    const values = await Promise.all(
      Array.from({ length: 40 }, (_, i) =>
        done((ledgers[i % 4] as LedgerFace).change(['iam/b'], counting('iam/b'))),
      ),
    )
    const counted = values.map(({ value }) => value).sort((a, b) => a - b)
    assert.deepEqual(
      counted,
      Array.from({ length: 40 }, (_, i) => i + 1),
    )
    assert.equal((await records()).length, before + 40)
    const head = (await done(ledgerOf(store).read([HEAD_KEY]))).get(HEAD_KEY)
    assert.equal(headIn(head?.value).records, before + 40)
  })

  it('writes nothing when the decision is no, or that there is nothing to do', async () => {
    const before = await records()
    const ledger = ledgerOf(store)
    const no = await cluster.answer(ledger.change(['iam/a'], () => bad('denied', 'not for you')))
    assert.deepEqual(no, bad('denied', 'not for you'))
    await done(ledger.change(['iam/a'], () => good({ rows: [], note, value: 0 })))
    assert.deepEqual(await records(), before)
  })

  it('keeps what nobody follows beside the head, without a record', async () => {
    const before = await done(ledgerOf(store).read([HEAD_KEY]))
    const key = 'iam-kept/family/f1'
    const keep: Decide<number> = (found) => {
      const value = Number(text(found.get(key)?.value ?? bytes('0'))) + 1
      return good({ rows: [{ key, value: bytes(String(value)) }], value })
    }
    const ledgers = cluster.names.map((node) => ledgerOf(node))
    await Promise.all(
      Array.from({ length: 12 }, (_, i) => done((ledgers[i % 3] as LedgerFace).keep([key], keep))),
    )
    const found = await done(ledgerOf(store).read([key, HEAD_KEY]))
    assert.equal(text(found.get(key)?.value ?? bytes('')), '12')
    assert.deepEqual(found.get(HEAD_KEY), before.get(HEAD_KEY))
  })

  it('goes on while one node is away, and says so when a majority is', async () => {
    const [first, second, third] = cluster.names as [NodeName, NodeName, NodeName]
    cluster.crash(first)
    await done(ledgerOf(store).change(['iam/a'], counting('iam/a')))
    cluster.crash(second)
    const told = await cluster.answer(ledgerOf(third).change(['iam/a'], counting('iam/a')))
    assert.deepEqual([told.ok, !told.ok && told.problem.reason], [false, 'unavailable'])
  })
})
