/** The user of the bootstrap credential, once the cluster has an administrator. */

import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { encodeRecord, recordKey } from '../../../src/api/iam/state/policy-rows.ts'
import { principalsIn } from '../../../src/client/iam/convert.ts'
import { success } from '../../../src/core/access/outcome.ts'
import { SYSTEM_CLOCK } from '../../../src/runtime/threads/system.ts'
import { startAuthenticatingServer } from '../../support/iam-server.ts'
import { account, authorizeRequestOf, binding, role, user } from '../../support/policy-requests.ts'
import { unwrap } from '../../support/token-cluster.ts'

const ROOT_BINDING = binding('root', user('root'), 'SystemAdmin')

/** Starts a node without an administrator. `first` is a client with the bootstrap credential. */
async function startNewCluster(t: TestContext, clock = SYSTEM_CLOCK) {
  const node = await startAuthenticatingServer(clock, account('root'))
  t.after(() => node.close())
  /** Does what a node does when it starts. */
  async function offerCredential() {
    const saved: string[] = []
    assert.ok(unwrap(await node.bootstrap.create('n1', (text) => saved.push(text) > 0)))
    await node.policy.newest()
    return node.clientAs(saved.at(-1))
  }
  const first = await offerCredential()
  async function createKey(principal: string) {
    const key = { principal, label: '', scope: '', expiresMs: 0n, publicKey: new Uint8Array() }
    return node.clientAs((await first.tokens.createCredential(key)).secret)
  }
  return { node, first, root: await createKey('user/root'), createKey, offerCredential }
}

it('who-can lists the bootstrap user only until an administrator exists', async (t) => {
  const { first, root } = await startNewCluster(t)
  const request = authorizeRequestOf(undefined, 'chainfire:kv:read', { kind: 'key', id: 'a' })
  const query = { ...request, pageSize: 10, pageToken: '' }
  assert.deepEqual(principalsIn(await first.iam.whoCan(query)), [user('bootstrap')])
  await first.iam.create(ROOT_BINDING)
  assert.deepEqual(principalsIn(await root.iam.whoCan(query)), [user('root')])
})

it('a stored deny of iam:role:bind brings back a bootstrap credential, but no old key', async (t) => {
  let skippedMs = 0
  const clock = { ...SYSTEM_CLOCK, wallMs: () => SYSTEM_CLOCK.wallMs() + skippedMs }
  const { node, first, root, createKey, offerCredential } = await startNewCluster(t, clock)
  const oldKey = await createKey('user/bootstrap')
  await first.iam.create(ROOT_BINDING)
  skippedMs = 2 * 24 * 60 * 60 * 1000
  // Earlier releases accepted these records.
  const rows = [
    role('binder', { actions: ['iam:role:bind'], resources: ['*'] }),
    binding('no-bind', user('root'), 'binder', {}, 'deny'),
  ].map((each) => ({ key: recordKey(each.of, each.record.id), value: encodeRecord(each) }))
  unwrap(await node.policy.store.change([], () => success({ rows, value: undefined })))
  await assert.rejects(root.iam.remove('binding', 'no-bind'), { codeName: 'PERMISSION_DENIED' })

  const second = await offerCredential()
  for (const old of [first, oldKey])
    await assert.rejects(old.tokens.whoAmI(), { codeName: 'UNAUTHENTICATED' })
  await root.kv.put('still', 'an administrator')
  await second.iam.remove('binding', 'no-bind')
  await assert.rejects(second.tokens.whoAmI(), { codeName: 'UNAUTHENTICATED' })
})
