/** The cached policy: propagation, concurrent changes, reloads and staleness. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { SYSTEM } from '../../../src/actors/chainfire/system/names.ts'
import { HEAD_KEY, metadataRows } from '../../../src/actors/chainfire/system/records.ts'
import { putOf } from '../../../src/actors/chainfire/system/requests.ts'
import { Backoff } from '../../../src/api/backoff.ts'
import {
  type ChangeAuthor,
  PolicyCache,
  type PolicyOutcome,
} from '../../../src/api/iam/state/policy-cache.ts'
import { SystemGroupClient } from '../../../src/api/records/system-group.ts'
import type { Bytes } from '../../../src/base/bytes.ts'
import type { NodeName } from '../../../src/base/ids.ts'
import { nodeName } from '../../../src/base/ids.ts'
import { failure, success } from '../../../src/core/access/outcome.ts'
import type { PrincipalRef, Scope } from '../../../src/core/access/types.ts'
import { decide } from '../../../src/core/iam/decide.ts'
import type { Operation } from '../../../src/core/iam/policy/change.ts'
import type { PolicyRecord } from '../../../src/core/iam/policy/records.ts'
import { RegionCluster } from '../../support/region-cluster.ts'
import { fixedRoster } from '../../support/roster.ts'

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
const binding = (id: string, name: string, role: string, scope: Scope = {}): PolicyRecord => ({
  of: 'binding',
  record: { id, principal: user(name), role, scope, effect: 'allow' },
})
const create = (record: PolicyRecord): Operation => ({ type: 'create', record })

describe('the policy cache', () => {
  const cluster = new RegionCluster({ nodes: 3 })
  const store = nodeName('s1')
  const caches = new Map<NodeName, PolicyCache>()
  const cacheOn = (node: NodeName): PolicyCache => caches.get(node) as PolicyCache
  const change = (
    operations: readonly Operation[],
    author?: ChangeAuthor,
    node = store,
  ): Promise<PolicyOutcome> =>
    cluster.resolve(cacheOn(node).change({ operations, auditInfo: note, author }))
  const isAllowed = (node: NodeName, name: string): boolean | undefined => {
    const { snapshot } = cacheOn(node)
    const resource = { kind: 'vm', id: 'web', org: 'acme' }
    const request = {
      principal: user(name),
      action: 'compute:vm:start',
      resource,
      context: { nowMs: 5 },
    }
    return snapshot && decide(snapshot, request).allowed
  }

  before(async () => {
    await cluster.leader(20_000, SYSTEM)
    cluster.start(store)
    await cluster.world.advance(1_000)
    for (const node of [...cluster.names, store]) {
      const options = {
        node,
        roster: fixedRoster(cluster.names),
        timeoutMs: 8_000,
        maxStalenessMs: 5_000,
      }
      caches.set(node, new PolicyCache(cluster.node(node).external(1), options))
    }
  })
  after(() => {
    for (const name of [...cluster.names, store]) if (!cluster.node(name).ended) cluster.crash(name)
  })

  it('applies grants and revocations on every node within half a second', async () => {
    for (const node of caches.keys()) cacheOn(node).poller.ensurePolling()
    const outcome = await change([
      create({ of: 'org', record: { id: 'acme', title: '' } }),
      create(account('ada')),
      create(account('eve')),
      create(binding('b1', 'ada', 'SystemAdmin')),
      create(binding('acme/b1', 'eve', 'OrgAdmin', { org: 'acme' })),
    ])
    assert.ok(outcome.ok, JSON.stringify(outcome))
    await cluster.world.advance(500)
    for (const node of caches.keys()) {
      assert.deepEqual(
        [isAllowed(node, 'ada'), isAllowed(node, 'eve'), isAllowed(node, 'bob')],
        [true, true, false],
      )
      assert.equal(cacheOn(node).records.revision, outcome.revision)
    }
    const deleted = await change([{ type: 'delete', of: 'binding', id: 'acme/b1', revision: 0 }])
    assert.ok(deleted.ok)
    await cluster.world.advance(500)
    for (const node of caches.keys()) assert.equal(isAllowed(node, 'eve'), false)
  })

  it('accepts concurrent changes from all nodes without breaking an invariant', async () => {
    const nodes = [...caches.keys()]
    const outcome = await Promise.all(
      Array.from({ length: 20 }, (_, i) =>
        change([create(account(`u${i}`))], undefined, nodes[i % 4]),
      ),
    )
    assert.ok(outcome.every(({ ok }) => ok))
    // Either delete alone is valid, but together they would remove the last administrator.
    await change([create(binding('b2', 'eve', 'SystemAdmin'))])
    const deletes = await Promise.all(
      ['b1', 'b2'].map((id, i) =>
        change([{ type: 'delete', of: 'binding', id, revision: 0 }], undefined, nodes[i]),
      ),
    )
    assert.deepEqual(
      deletes.map((outcome) => outcome.ok || outcome.problem.reason).sort(),
      ['in-use', true].sort(),
    )
  })

  it('includes every acknowledged change after waiting for the next poll', async () => {
    const [, second] = cluster.names as [NodeName, NodeName]
    for (const id of ['late1', 'late2', 'late3']) {
      const outcome = await change([create(account(id)), create(binding(id, id, 'SystemAdmin'))])
      assert.ok(outcome.ok)
      const polled = new Promise<boolean>((done) => cacheOn(second).poller.awaitNextPoll(done))
      assert.equal(await cluster.resolve(polled), true)
      assert.equal(isAllowed(second, id), true)
    }
  })

  it('checks a change on the head that it has read, even if a refresh has read an older one', async (t) => {
    const cache = cacheOn(cluster.names[1] as NodeName)
    const isCurrent = () => cache.records.get('user', 'newest') !== undefined
    // The change follows a poll at once, so that it is committed before the next one.
    await cluster.resolve(cache.newest())
    assert.ok((await change([create(account('newest'))])).ok)
    const found = await cluster.resolve(cache.store.read([HEAD_KEY]))
    assert.ok(found.ok && !isCurrent())
    // This is how a poll ends that has begun just before the change, in the same clock tick.
    t.mock.method(cache.poller, 'refresh', (done: (ok: boolean) => void) => done(true), {
      times: 1,
    })
    const precondition = cache.whenCurrent(() =>
      isCurrent() ? success(undefined) : failure('denied', 'checked on an old policy'),
    )
    const checked = await cluster.resolve(new Promise((done) => precondition(found.value, done)))
    assert.deepEqual(checked, success(undefined))
  })

  it('keeps deciding by the complete old policy during a full reload', async () => {
    const [, second] = cluster.names as [NodeName, NodeName]
    const { poller, store } = cacheOn(second)
    let isReloading = false
    const decisions: (boolean | undefined)[] = []
    poller.listen({
      onReload: () => {
        isReloading = true
      },
      onRow: () => {
        if (isReloading) decisions.push(isAllowed(second, 'late1'))
      },
      onRevision: () => {
        isReloading = false
      },
    })
    const found = await cluster.resolve(store.read([HEAD_KEY]))
    assert.ok(found.ok)
    // Advance the head without a change log entry, as if the log had been trimmed.
    const head = metadataRows(found.value.get(HEAD_KEY)?.value, [], undefined).filter(
      ({ key }) => key === HEAD_KEY,
    )
    const group = new SystemGroupClient(cluster.node(second).external(1), {
      node: second,
      roster: fixedRoster(cluster.names),
    })
    const ops = head.map(({ key, value }) => putOf(key, value as Bytes))
    const attempt = new Backoff(cluster.node(second).external(1), 5_000)
    await cluster.resolve(new Promise((done) => group.write([], ops, attempt, done)))
    await cluster.world.advance(1_000)
    assert.ok(decisions.length > 0, 'the records were reloaded')
    assert.ok(decisions.every((allowed) => allowed === true))
    assert.equal(isAllowed(second, 'late1'), true)
  })

  it('makes no decisions once it is too stale', async () => {
    await cluster.world.advance(500)
    const [first, second] = cluster.names as [NodeName, NodeName]
    assert.notEqual(isAllowed(store, 'ada'), undefined)
    cluster.crash(first)
    cluster.crash(second)
    await cluster.world.advance(4_000)
    assert.notEqual(isAllowed(store, 'ada'), undefined)
    await cluster.world.advance(1_500)
    assert.equal(isAllowed(store, 'ada'), undefined)
  })
})
