/** The policy as nodes follow it: changed on one, known on all, never changed by who may not or into what must not be. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { putOf } from '../../../src/actors/chainfire/system/requests.ts'
import { SYSTEM } from '../../../src/actors/flaredb/options.ts'
import { Attempt } from '../../../src/api/flaredb/router/attempt.ts'
import type { LedgerRows } from '../../../src/api/iam/state/ledger.ts'
import {
  type By,
  PolicyCalls,
  type PolicyOutcome,
} from '../../../src/api/iam/state/policy-calls.ts'
import { SystemGroup } from '../../../src/api/iam/state/system-group.ts'
import type { Bytes } from '../../../src/base/bytes.ts'
import type { NodeName } from '../../../src/base/ids.ts'
import { nodeName } from '../../../src/base/ids.ts'
import { decide } from '../../../src/core/iam/decide.ts'
import type { Outcome } from '../../../src/core/iam/outcome.ts'
import type { Operation } from '../../../src/core/iam/policy/change.ts'
import type { PolicyRecord } from '../../../src/core/iam/policy/records.ts'
import type { PrincipalRef, Scope } from '../../../src/core/iam/types.ts'
import { accompanying, HEAD_KEY } from '../../../src/wire/iam-ledger.ts'
import { RegionCluster } from '../../support/region-cluster.ts'

const note = {
  atMs: 1,
  actor: 'user/root',
  action: 'iam:policy:change',
  target: '',
  source: '',
  reason: '',
}
const account = (id: string): PolicyRecord => ({
  of: 'user',
  record: { id, title: '', disabled: false, deleted: false },
})
const user = (id: string): PrincipalRef => ({ kind: 'user', id })
const binding = (id: string, who: string, role: string, scope: Scope = {}): PolicyRecord => ({
  of: 'binding',
  record: { id, principal: user(who), role, scope, effect: 'allow' },
})
const create = (record: PolicyRecord): Operation => ({ does: 'create', record })

describe('a policy that nodes follow', () => {
  const cluster = new RegionCluster({ nodes: 3 })
  const store = nodeName('s1')
  const calls = new Map<NodeName, PolicyCalls>()
  const on = (node: NodeName): PolicyCalls => calls.get(node) as PolicyCalls
  const change = (
    operations: readonly Operation[],
    by?: By,
    node = store,
  ): Promise<PolicyOutcome> =>
    cluster.answer(new Promise((done) => on(node).change({ operations, note, by }, done)))
  const may = (node: NodeName, who: string): boolean | undefined => {
    const { snapshot } = on(node)
    const resource = { kind: 'vm', id: 'web', org: 'acme' }
    const asked = {
      principal: user(who),
      action: 'compute:vm:start',
      resource,
      context: { nowMs: 5 },
    }
    return snapshot && decide(snapshot, asked).allowed
  }

  before(async () => {
    await cluster.leader(20_000, SYSTEM)
    cluster.start(store)
    await cluster.world.advance(1_000)
    for (const node of [...cluster.names, store]) {
      const options = { node, founders: cluster.names, timeoutMs: 8_000, maxStalenessMs: 5_000 }
      calls.set(node, new PolicyCalls(cluster.node(node).outside(1), options))
    }
  })
  after(() => {
    for (const name of [...cluster.names, store]) if (!cluster.node(name).ended) cluster.crash(name)
  })

  it('is known on every node within half a second, both ways', async () => {
    for (const node of calls.keys()) on(node).follower.follow()
    const made = await change([
      create({ of: 'org', record: { id: 'acme', title: '' } }),
      create(account('ada')),
      create(account('eve')),
      create(binding('b1', 'ada', 'SystemAdmin')),
      create(binding('acme/b1', 'eve', 'OrgAdmin', { org: 'acme' })),
    ])
    assert.ok(made.ok, JSON.stringify(made))
    await cluster.world.advance(500)
    for (const node of calls.keys()) {
      assert.deepEqual([may(node, 'ada'), may(node, 'eve'), may(node, 'bob')], [true, true, false])
      assert.equal(on(node).book.revision, made.revision)
    }
    const gone = await change([{ does: 'delete', of: 'binding', id: 'acme/b1', revision: 0 }])
    assert.ok(gone.ok)
    await cluster.world.advance(500)
    for (const node of calls.keys()) assert.equal(may(node, 'eve'), false)
  })

  it('is changed by all nodes at once, and by nobody into what must not be', async () => {
    const nodes = [...calls.keys()]
    const made = await Promise.all(
      Array.from({ length: 20 }, (_, i) =>
        change([create(account(`u${i}`))], undefined, nodes[i % 4]),
      ),
    )
    assert.ok(made.every(({ ok }) => ok))
    // Each alone would leave the other.
    await change([create(binding('b2', 'eve', 'SystemAdmin'))])
    const ends = await Promise.all(
      ['b1', 'b2'].map((id, i) =>
        change([{ does: 'delete', of: 'binding', id, revision: 0 }], undefined, nodes[i]),
      ),
    )
    assert.deepEqual(
      ends.map((end) => end.ok || end.problem.reason).sort(),
      ['in-use', true].sort(),
    )
  })

  it('is known to whoever keeps up, if it was answered before he asked', async () => {
    const [, second] = cluster.names as [NodeName, NodeName]
    for (const id of ['late1', 'late2', 'late3']) {
      const made = await change([create(account(id)), create(binding(id, id, 'SystemAdmin'))])
      assert.ok(made.ok)
      const known = new Promise<boolean>((done) => on(second).follower.keepUp(done))
      assert.equal(await cluster.answer(known), true)
      assert.equal(may(second, id), true)
    }
  })

  it('judges nobody by a part of it, while a node that was too far behind reads all anew', async () => {
    const [, second] = cluster.names as [NodeName, NodeName]
    const { follower, ledger } = on(second)
    let reading = false
    const judged: (boolean | undefined)[] = []
    follower.listen({
      cleared: () => {
        reading = true
      },
      row: () => {
        if (reading) judged.push(may(second, 'late1'))
      },
      reached: () => {
        reading = false
      },
    })
    const found = await cluster.answer(
      new Promise<Outcome<LedgerRows>>((done) => ledger.read([HEAD_KEY], done)),
    )
    assert.ok(found.ok)
    // A change that the log of the last ones does not have any more.
    const head = accompanying(found.value.get(HEAD_KEY)?.value, [], undefined).filter(
      ({ key }) => key === HEAD_KEY,
    )
    const group = new SystemGroup(cluster.node(second).outside(1), {
      node: second,
      founders: cluster.names,
    })
    const ops = head.map(({ key, value }) => putOf(key, value as Bytes))
    const attempt = new Attempt(cluster.node(second).outside(1), 5_000)
    await cluster.answer(new Promise((done) => group.write([], ops, attempt, done)))
    await cluster.world.advance(1_000)
    assert.ok(judged.length > 0, 'all of it was read anew')
    assert.ok(judged.every((allowed) => allowed === true))
    assert.equal(may(second, 'late1'), true)
  })

  it('decides nothing once it was not confirmed for too long', async () => {
    await cluster.world.advance(500)
    const [first, second] = cluster.names as [NodeName, NodeName]
    assert.notEqual(may(store, 'ada'), undefined)
    cluster.crash(first)
    cluster.crash(second)
    await cluster.world.advance(4_000)
    assert.notEqual(may(store, 'ada'), undefined)
    await cluster.world.advance(1_500)
    assert.equal(may(store, 'ada'), undefined)
  })
})
