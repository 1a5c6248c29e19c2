/** Calls that pass the gate, and that IAM's handlers then deny. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../../src/client/connect.ts'
import { auditRecords } from '../../../src/client/iam/client.ts'
import { SYSTEM_CLOCK } from '../../../src/runtime/threads/system.ts'
import { collect } from '../../support/collect.ts'
import { type IamServer, startAuthenticatingServer } from '../../support/iam-server.ts'
import { account, binding, org, user } from '../../support/policy-requests.ts'
import { NOTE, unwrap } from '../../support/token-cluster.ts'

const DENIED = { codeName: 'PERMISSION_DENIED' }
const keyFor = (principal: string) => ({
  principal,
  label: '',
  scope: '',
  expiresMs: 0n,
  publicKey: new Uint8Array(),
})

describe("IAM's handlers", { timeout: 120_000 }, () => {
  let node: IamServer
  before(async () => {
    node = await startAuthenticatingServer(
      SYSTEM_CLOCK,
      ...['root', 'ada', 'eve'].map(account),
      org('acme'),
      binding('root', user('root'), 'SystemAdmin'),
      binding('ada', user('ada'), 'OrgAdmin'),
      binding('eve', user('eve'), 'OrgAdmin'),
    )
  })
  after(() => node.close())

  async function createKey(id: string): Promise<string> {
    const key = { principal: user(id), scope: '', label: '', publicKey: undefined }
    const times = { createdMs: Date.now(), expiresMs: 0 }
    return unwrap(await node.tokens.credentials.create({ ...key, ...times }, NOTE)).secret ?? ''
  }

  it('record attempts to escalate, and rejected ID tokens, in the audit log', async () => {
    const ada = node.clientAs(await createKey('ada'))
    const root = node.clientAs(await createKey('root'))
    await assert.rejects(ada.iam.create(binding('more', user('ada'), 'SystemAdmin')), DENIED)
    await assert.rejects(ada.tokens.createCredential(keyFor('user/root')), DENIED)
    await assert.rejects(
      ada.tokens.issue({ proof: { $case: 'outsideToken', value: 'a.b.c' }, scope: '' }),
      DENIED,
    )
    const query = { node: '', filter: { outcome: 'denied' }, newestFirst: false }
    const denials = () => collect(auditRecords(root.iam, query, () => {}))
    for (let tries = 0; tries < 200 && (await denials()).length < 3; tries++) await sleep(50)
    assert.deepEqual(
      (await denials()).map(({ principal, action, resource }) => [principal, action, resource]),
      [
        ['user/ada', 'iam:binding:create', 'binding/more'],
        ['user/ada', 'iam:credential:create', 'user/root'],
        ['', 'iam:token:issue', ''],
      ],
    )
  })

  it('create no key for a caller whose credential was revoked after the gate had admitted it', async (t) => {
    const endpoint = await node.listen({
      gate: {
        async admit(call, request) {
          const rejection = await node.gate.admit(call, request)
          unwrap(await node.tokens.revoker.revokeAll(user('eve'), NOTE))
          return rejection
        },
      },
    })
    for (const usesToken of [false, true]) {
      const key = await createKey('eve')
      const grant = await node
        .clientAs()
        .tokens.issue({ proof: { $case: 'secret', value: key }, scope: '' })
      const thief = connect({ endpoints: [endpoint], token: usesToken ? grant.accessToken : key })
      t.after(() => thief.close())
      await assert.rejects(thief.tokens.createCredential(keyFor('user/eve')), /was revoked/)
    }
  })
})
