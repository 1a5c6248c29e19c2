/** What a node that stops waits for. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupId, nodeName } from '../../src/base/ids.ts'
import type { Links } from '../../src/net/link.ts'
import { handOver } from '../../src/node/hand-over.ts'
import type { Outside } from '../../src/runtime/outside.ts'

/** Kinds of what is asked of a group that leads for so many looks, while others are linked or not. */
async function asked(looks: number, connected: boolean, refusals = 0): Promise<readonly string[]> {
  const kinds: string[] = []
  const ask = async (_: unknown, { kind }: { kind: string }) => {
    kinds.push(kind)
    if (kind === 'group.transfer') {
      const isRefused = kinds.filter((it) => it === kind).length <= refusals
      return {
        ok: true,
        message: { kind: 'group.changed', refusal: isRefused ? 'behind' : undefined },
      }
    }
    const role = kinds.filter((it) => it === 'group.status').length > looks ? 'follower' : 'leader'
    return { ok: true, message: { kind: 'group.status-is', role } }
  }
  const links = { peers: () => [{ connected }] } as unknown as Links
  await handOver({ ask } as unknown as Outside, nodeName('n1'), [groupId('g')], links)
  return kinds
}

test('a node that stops waits until another leads', async () => {
  assert.deepEqual(await asked(2, true), [
    'group.status',
    'group.transfer',
    'group.status',
    'group.status',
  ])
})

test('and for nobody once it is alone', async () => {
  assert.deepEqual(await asked(Number.POSITIVE_INFINITY, false), [])
})

test('it asks again until somebody can take over', async () => {
  const kinds = await asked(5, true, 2)
  assert.equal(kinds.filter((kind) => kind === 'group.transfer').length, 3)
})
