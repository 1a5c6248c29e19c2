/** Simulates a chat room under faults. Two clients read, and two write. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { retrying, simulate } from 'plasma-cluster/sim'
import { room } from './chat.ts'

test('a reader sees every message after those it has joined with, once and in order', async () => {
  await simulate({
    actors: [room],
    clients: 4,
    setup: () => ({
      acknowledged: [] as string[],
      pages: [] as { from: number; texts: string[] }[],
    }),
    async workload({ cluster, client, random, running, shared, sleep }) {
      const lobby = cluster.actor(room, 'lobby')
      if (client >= 2) {
        for (let i = 0; running(); i++) {
          const text = `${client}-${i}`
          await retrying(() => lobby.say({ name: `user ${client}`, text }))
          shared.acknowledged.push(text)
        }
        return
      }
      await sleep(random.below(3000))
      const joined = await retrying(() => lobby.join())
      const texts = joined.messages.map(({ text }) => text)
      shared.pages.push({ from: joined.lastEvent - texts.length, texts })
      for await (const { data } of cluster.subscribe(room, 'lobby', { after: joined.lastEvent })) {
        texts.push(data.text)
      }
    },
    async check({ cluster, shared }) {
      const stored = await cluster.inspect(room, 'lobby', { collection: 'history' })
      const history = stored?.page?.rows.map(({ value }) => (value as { text: string }).text) ?? []
      assert.equal(new Set(history).size, history.length)
      for (const text of shared.acknowledged) assert.ok(history.includes(text), `${text} is lost`)
      assert.equal(shared.pages.length, 2)
      for (const { from, texts } of shared.pages) assert.deepEqual(texts, history.slice(from))
    },
  })
})
