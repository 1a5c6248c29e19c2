/** The npm package `etcd3`. Each step asserts its results, so it also shows that etcd agrees. */

import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { EventEmitter, once } from 'node:events'
import {
  Etcd3,
  EtcdAuthenticationFailedError,
  EtcdLeaseInvalidError,
  EtcdLockFailedError,
  EtcdPermissionDeniedError,
} from 'etcd3'
import { until } from '../../support/cluster.ts'
import { custom, type Step } from '../steps.ts'

type Login = (username: string, password: string) => Etcd3

const withClient = (name: string, run: (client: Etcd3, login: Login) => Promise<void>): Step =>
  custom(`npm etcd3: ${name}`, async ({ endpoint }) => {
    const client = new Etcd3({ hosts: endpoint })
    const clients = [client]
    const login: Login = (username, password) => {
      const other = new Etcd3({ hosts: endpoint, auth: { username, password } })
      clients.push(other)
      return other
    }
    try {
      await run(client, login)
      return 'ok'
    } finally {
      for (const each of clients) each.close()
    }
  })

const eventually = (what: string, isMet: () => boolean | Promise<boolean>) =>
  until(20_000, () => `no ${what}`, isMet)

const kv = withClient('keys and transactions', async (client) => {
  const app = client.namespace('app/')
  await app.put('a').value('1')
  await app.put('b').value('2')
  assert.deepEqual(await app.getAll().strings(), { a: '1', b: '2' })
  assert.deepEqual(await app.getAll().sort('Key', 'Descend').limit(1).keys(), ['b'])
  const swap = () => app.if('a', 'Value', '==', '1').then(app.put('a').value('10')).commit()
  assert.deepEqual([(await swap()).succeeded, (await swap()).succeeded], [true, false])
  const increment = () =>
    app.stm({ retries: 20 }).transact(async (txn) => {
      await txn.put('a').value(((await txn.get('a').number()) ?? 0) + 1)
    })
  await Promise.all([increment(), increment(), increment()])
  assert.equal(await app.get('a').number(), 13)
  assert.equal((await app.delete().all()).deleted, '2')
})

const watch = withClient('watch', async (client) => {
  const watcher = await client.watch().prefix('w/').withPreviousKV().create()
  const events: string[] = []
  watcher.on('put', ({ value }, previous) => events.push(`put ${value} ${previous?.value}`))
  watcher.on('delete', ({ key }) => events.push(`delete ${key}`))
  await client.put('w/a').value('1')
  await client.put('w/a').value('2')
  await client.delete().key('w/a')
  await eventually('three events', () => events.length === 3)
  assert.deepEqual(events, ['put 1 undefined', 'put 2 1', 'delete w/a'])
  await watcher.cancel()
})

const lease = withClient('lease', async (client) => {
  const held = client.lease(60)
  await held.put('leased').value('1')
  assert.equal((await held.keepaliveOnce()).TTL, '60')
  await client.leaseClient.leaseRevoke({ ID: await held.grant() })
  assert.equal(await client.get('leased').string(), null)
  await assert.rejects(held.keepaliveOnce(), EtcdLeaseInvalidError)
})

const lock = withClient('lock', async (client) => {
  const held = await client.lock('resource').acquire()
  await assert.rejects(client.lock('resource').acquire(), EtcdLockFailedError)
  await held.release()
  assert.equal(await client.lock('resource').do(() => 'done'), 'done')
})

const election = withClient('election', async (client) => {
  const chief = client.election('chief')
  const observer = await chief.observe()
  const first = await chief.campaign('one').wait()
  await eventually('first leader', () => observer.leader() === 'one')
  const second = chief.campaign('two')
  const isElected = second.wait()
  await eventually('second key', async () => (await client.getAll().count()) === 2)
  await first.proclaim('still one')
  await eventually('new value', () => observer.leader() === 'still one')
  await first.resign()
  await isElected
  await eventually('second leader', () => observer.leader() === 'two')
  await observer.cancel()
  await second.resign()
})

const maintenance = withClient('maintenance', async ({ maintenance, cluster }) => {
  const { members } = await cluster.memberList({})
  assert.equal((await maintenance.status()).leader, members[0]?.ID)
  await maintenance.defragment()
  assert.equal(typeof (await maintenance.hash()).hash, 'number')
  assert.deepEqual((await maintenance.alarm({ action: 'Get' })).alarms, [])

  const snapshot = await maintenance.snapshot()
  const blobs: Buffer[] = []
  snapshot.on('data', ({ blob }) => blobs.push(blob))
  assert.ok(snapshot instanceof EventEmitter)
  await once(snapshot, 'end')
  assert.deepEqual(blobs.pop(), createHash('sha256').update(Buffer.concat(blobs)).digest())
})

const auth = withClient('auth', async (client, login) => {
  const root = await client.user('root').create('root password')
  await root.addRole(await client.role('root').create())
  const role = await client.role('app').create()
  await role.grant({ permission: 'Readwrite', range: client.range({ prefix: 'app/' }) })
  await (await client.user('ada').create('her password')).addRole(role)
  await client.auth.authEnable()

  const ada = login('ada', 'her password')
  const watcher = await ada.watch().key('app/a').create()
  const event = once(watcher, 'put')
  await ada.lease(60, { autoKeepAlive: false }).put('app/a').value('1')
  await event
  await watcher.cancel()
  await assert.rejects(ada.put('other').value('1').exec(), EtcdPermissionDeniedError)
  await assert.rejects(login('ada', 'wrong').get('app/a').exec(), EtcdAuthenticationFailedError)
  await login('root', 'root password').auth.authDisable()
  assert.equal(await client.get('app/a').string(), '1')
})

export const NPM_CLIENT: readonly Step[] = [kv, watch, lease, lock, election, maintenance, auth]
