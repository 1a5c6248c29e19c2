/** The redial schedule: docs/internals/links.md 1.4 and 2.8. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Contact, Contacts } from '../../src/net/swarm/contacts.ts'

test('1.4 a removed contact is not dialed until it is added again', async () => {
  const dialed: string[] = []
  let onDial = () => {}
  const dial = async ({ publicKey }: Contact) => {
    dialed.push(publicKey)
    onDial()
    return 'connected' as const
  }
  const contacts = new Contacts('a', { below: () => 0 }, { dial, connected: () => false })
  const learn = (publicKey: string) =>
    new Promise<void>((resolve) => {
      onDial = resolve
      contacts.add({ publicKey, addresses: [] })
    })
  contacts.add({ publicKey: 'removed', addresses: [] })
  assert.ok(contacts.remove('removed'))
  await learn('stays')
  assert.deepEqual(dialed, ['stays'])
  assert.ok(!contacts.remove('removed'))
  await learn('removed')
  assert.equal(dialed.at(-1), 'removed')
  contacts.close()
})

test('1.3 dials alternate between a suggested address and the known one', async () => {
  const dialed: string[] = []
  const done = Promise.withResolvers<void>()
  const dial = async ({ addresses }: Contact) => {
    if (dialed.push(addresses.map(({ host }) => host).join()) === 3) done.resolve()
    return 'failed' as const
  }
  const contacts = new Contacts('a', { below: () => 0 }, { dial, connected: () => false })
  contacts.add({ publicKey: 'moved', addresses: [{ host: 'old', port: 1 }] })
  contacts.suggest('moved', { host: 'new', port: 1 })
  await done.promise
  contacts.close()
  assert.deepEqual(dialed, ['old', 'new', 'old'])
})
