/** The redial schedule: docs/internals/links.md. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Contact, Contacts } from '../../src/net/swarm/contacts.ts'

const UNLINKED = { connected: () => false, canImprove: () => false }

test('a removed contact is not dialed until it is added again', async () => {
  const dialed: string[] = []
  let onDial = () => {}
  const dial = async ({ publicKey }: Contact) => {
    dialed.push(publicKey)
    onDial()
    return 'connected' as const
  }
  const contacts = new Contacts('a', { below: () => 0 }, { dial, ...UNLINKED })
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

test('a dial has the last three addresses and the suggested one', async () => {
  const dialed = Promise.withResolvers<string[]>()
  const dial = async ({ addresses }: Contact) => {
    dialed.resolve(addresses.map(({ host }) => host))
    return 'failed' as const
  }
  const contacts = new Contacts('a', { below: () => 0 }, { dial, ...UNLINKED })
  for (const host of ['first', 'second', 'third', 'fourth', 'third']) {
    contacts.add({ publicKey: 'moved', addresses: [{ host, port: 1 }] })
  }
  contacts.suggest('moved', { host: 'suggested', port: 1 })
  const hosts = await dialed.promise
  contacts.close()
  assert.deepEqual(hosts, ['third', 'fourth', 'second', 'suggested'])
})
