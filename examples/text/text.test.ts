/** Simulates a shared text under faults, and shows that it stays small. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { retrying, scenario, simulate } from 'plasma-cluster/sim'
import * as Y from 'yjs'
import { MAX_UPDATES, text } from './text.ts'

/** Returns the update of an edit. */
function change(doc: Y.Doc, edit: (content: Y.Text) => void): Uint8Array {
  let update: Uint8Array = new Uint8Array()
  doc.once('update', (made) => {
    update = made
  })
  doc.transact(() => edit(doc.getText()))
  return update
}

function contentOf(updates: Uint8Array[]): string {
  const doc = new Y.Doc()
  for (const update of updates) Y.applyUpdate(doc, update)
  return doc.getText().toString()
}

test('all readers get the same text, with every edit once', async () => {
  await simulate({
    actors: [text],
    seeds: 300,
    clients: 4,
    setup: () => ({ saved: [] as string[], readers: [] as Uint8Array[][] }),
    async workload({ cluster, client, random, running, shared, sleep }) {
      const actor = cluster.actor(text, 'ada')
      if (client >= 2) {
        const doc = new Y.Doc()
        for (let i = 0; running(); i++) {
          const word = `<${client}-${i}>`
          const update = change(doc, (content) => content.insert(0, word))
          await retrying(() => actor.edit(update))
          shared.saved.push(word)
        }
        return
      }
      await sleep(random.below(3000))
      const { updates, lastEvent } = await retrying(() => actor.load())
      shared.readers.push(updates)
      for await (const { data } of cluster.subscribe(text, 'ada', { after: lastEvent })) {
        updates.push(data ?? assert.fail('no edit is large'))
      }
    },
    async check({ cluster, shared }) {
      const stored = contentOf((await cluster.actor(text, 'ada').load()).updates)
      for (const word of shared.saved) assert.equal(stored.split(word).length, 2, word)
      for (const updates of shared.readers) assert.equal(contentOf(updates), stored)
    },
  })
})

test('the text takes no space for what was deleted, and refuses what it cannot store', async () => {
  await scenario({ actors: [text] }, async ({ cluster }) => {
    const actor = cluster.actor(text, 'ada')
    const doc = new Y.Doc()
    const replace = (next: string) =>
      change(doc, (content) => {
        content.delete(0, content.length)
        content.insert(0, next)
      })
    for (let i = 0; i < 5; i++) await actor.edit(replace(`${i}`.repeat(600_000)))
    const paste = change(new Y.Doc(), (content) => content.insert(0, 'x'.repeat(600_000)))
    await assert.rejects(actor.edit(paste), { message: /too long/ })
    await assert.rejects(actor.edit(new Uint8Array([9, 9])), { code: 'invalid' })
    for (let i = 1; i <= 2 * MAX_UPDATES; i++) await actor.edit(replace(`${i}`))
    const { updates } = await actor.load()
    assert.equal(contentOf(updates), `${2 * MAX_UPDATES}`)
    assert.ok(Y.mergeUpdates(updates).length < 1000)
  })
})
