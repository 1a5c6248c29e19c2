/** The redial schedule: docs/links.md 1.4 and 2.8. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Contact, Contacts } from '../../src/net/swarm/contacts.ts'

test('1.4 a removed contact is not dialed until it is added again', async () => {
  const dialled: string[] = []
  let heard = () => {}
  const dial = async ({ publicKey }: Contact) => {
    dialled.push(publicKey)
    heard()
    return 'connected' as const
  }
  const contacts = new Contacts('a', { below: () => 0 }, { dial, connected: () => false })
  const learn = (publicKey: string) =>
    new Promise<void>((resolve) => {
      heard = resolve
      contacts.learn({ publicKey, addresses: [] })
    })
  contacts.learn({ publicKey: 'removed', addresses: [] })
  assert.ok(contacts.forget('removed'))
  await learn('stays')
  assert.deepEqual(dialled, ['stays'])
  assert.ok(!contacts.forget('removed'))
  await learn('removed')
  assert.equal(dialled.at(-1), 'removed')
  contacts.close()
})

test('1.3 dials alternate between a suggested address and the known one', async () => {
  const dialled: string[] = []
  const done = Promise.withResolvers<void>()
  const dial = async ({ addresses }: Contact) => {
    if (dialled.push(addresses.map(({ host }) => host).join()) === 3) done.resolve()
    return 'failed' as const
  }
  const contacts = new Contacts('a', { below: () => 0 }, { dial, connected: () => false })
  contacts.learn({ publicKey: 'moved', addresses: [{ host: 'old', port: 1 }] })
  contacts.suggest('moved', { host: 'new', port: 1 })
  await done.promise
  contacts.close()
  assert.deepEqual(dialled, ['old', 'new', 'old'])
})
