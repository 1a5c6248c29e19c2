/** The actor service behind the IAM gate, through the typed client and through raw requests. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { connect } from '../../../src/client/index.ts'
import { ActorsDefinition } from '../../../src/rpc/proto/plasma/v1/actors.ts'
import { bankAccount } from '../../support/bank-actors.ts'
import { startServer } from '../../support/client-server.ts'
import { collect } from '../../support/collect.ts'
import { GrpcCaller } from '../../support/grpc-caller.ts'
import type { IamServer } from '../../support/iam-server.ts'
import { account, binding, role, user } from '../../support/policy-requests.ts'
import { inProject, runTwoTenants } from '../../support/two-tenants.ts'

const { fullName, methods } = ActorsDefinition
const DENIED = { code: 'denied' }

describe('the actor service', { timeout: 120_000 }, () => {
  let node: IamServer
  let grpc: GrpcCaller
  before(async () => {
    node = await runTwoTenants(
      ...['viewer', 'teller'].map(account),
      inProject('shop', 'viewer', 'ProjectViewer'),
      role('teller', {
        actions: ['actor:durable:call'],
        resources: ['actor/account/*'],
        condition: { key: 'resource.attribute.handler', is: 'string-equals', of: ['deposit'] },
      }),
      binding('teller', user('teller'), 'teller'),
    )
    grpc = new GrpcCaller(node.endpoint)
  })
  after(async () => {
    grpc.close()
    await node.close()
  })
  const as = (name: string) => node.clientAs(name).actors

  it('carries replies, exceptions, rejections and stored state', async () => {
    const actors = as('root')
    const ada = actors.actor(bankAccount, 'ada')
    assert.equal(await ada.deposit({ amount: 5 }), 5)
    assert.equal(await ada.remind(), undefined)
    await assert.rejects(ada.transfer({ to: 'bob', amount: 6 }), {
      code: 'threw',
      thrown: { name: 'RangeError', message: 'insufficient funds' },
    })
    await assert.rejects(ada.deposit({ amount: -1 }), { code: 'invalid', message: /amount/ })
    await assert.rejects(actors.call('account', 'ada', 'steal'), { code: 'not-found' })
    await assert.rejects(actors.call('absent', 'ada', 'steal'), { code: 'not-found' })
    await assert.rejects(actors.call('account', 'ada', 'deposit', 'x'.repeat(3e6)), {
      code: 'invalid',
    })
    const stored = await actors.inspect(bankAccount, 'ada')
    assert.deepEqual([stored?.state, stored?.timers[0]?.name], [{ balance: 5 }, 'remind'])
    assert.equal(await actors.inspect(bankAccount, 'absent'), undefined)
    assert.deepEqual(await collect(actors.list(bankAccount)), ['ada'])
  })

  it('a project owns the actors that match its patterns', async () => {
    const deposit = (name: string, key: string) =>
      as(name).actor(bankAccount, key).deposit({ amount: 1 })
    assert.equal(await deposit('shop-member', 'shop-1'), 1)
    assert.ok(await as('viewer').inspect(bankAccount, 'shop-1'))
    for (const name of ['viewer', 'bank-admin', 'nobody']) {
      await assert.rejects(deposit(name, 'shop-1'), DENIED)
    }
    await assert.rejects(deposit('shop-admin', 'bank-1'), DENIED)
    await assert.rejects(as('bank-admin').inspect(bankAccount, 'shop-1'), DENIED)
    await assert.rejects(as('shop-admin').list(bankAccount).next(), DENIED)
    assert.deepEqual(await collect(as('viewer').list('shop')), [])
    await assert.rejects(node.clientAs().actors.kinds(), { code: 'unauthenticated' })
  })

  it('a condition restricts the handler', async () => {
    const till = as('teller').actor(bankAccount, 'till')
    assert.equal(await till.deposit({ amount: 1 }), 1)
    await assert.rejects(till.transfer({ to: 'teller', amount: 1 }), DENIED)
  })

  it("a principal can neither use another's session nor forge one", async () => {
    const metadata = (name: string) => ({ authorization: `Bearer ${name}` })
    const open = async (name: string) =>
      Buffer.from((await grpc.call(fullName, methods.openSession, {}, metadata(name))).session)
    const deposit = async (name: string, session: Uint8Array) => {
      const call = { kind: 'account', key: 'shared', handler: 'deposit', input: '{"amount":1}' }
      const request = { ...call, session, sequence: 1n, ackedBelow: 1n }
      return (await grpc.call(fullName, methods.call, request, metadata(name))).reply
    }
    const [roots, tellers] = [await open('root'), await open('teller')]
    assert.equal(await deposit('root', roots), '1')
    const forged = Buffer.concat([roots.subarray(0, 8), tellers.subarray(8)])
    for (const session of [roots, forged, roots.subarray(0, 8)]) {
      await assert.rejects(deposit('teller', session), /session-expired/)
    }
    assert.deepEqual([await deposit('teller', tellers), await deposit('root', roots)], ['2', '1'])
  })
})

it('closing a client ends its retries', async () => {
  const client = connect({ endpoints: ['127.0.0.1:1'] })
  const pending = client.actor(bankAccount, 'ada').deposit({ amount: 1 })
  client.close()
  await assert.rejects(pending, { code: 'invalid', message: 'the client is closed' })
})

it('without FlareDB, a call to a durable actor says how to enable it', async () => {
  const server = await startServer()
  const client = connect({ endpoints: [server.endpoint] })
  try {
    await assert.rejects(client.actor(bankAccount, 'ada').deposit({ amount: 1 }), {
      code: 'disabled',
      message: /flare\.enabled/,
    })
  } finally {
    client.close()
    await server.close()
  }
})
