/** The user of the bootstrap credential, once the cluster has an administrator. */

import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { principalsIn } from '../../../src/client/iam/convert.ts'
import { SYSTEM_CLOCK } from '../../../src/runtime/threads/system.ts'
import { startAuthenticatingServer } from '../../support/iam-server.ts'
import { account, authorizeRequestOf, binding, user } from '../../support/policy-requests.ts'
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
