/** Leadership transfer during a graceful shutdown. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupId, nodeName } from '../../../src/base/ids.ts'
import type { Links } from '../../../src/net/link.ts'
import { transferGroupLeaders } from '../../../src/node/cluster/leader-transfer.ts'
import type { ExternalCaller } from '../../../src/runtime/index.ts'

/**
 * Returns the requests sent to a member that leads for `polls` polls and rejects some transfers.
 */
async function requestsSent(polls: number, connected: boolean, rejections = 0): Promise<string[]> {
  const kinds: string[] = []
  const ask = (
    _to: unknown,
    { kind }: { kind: string },
    _ms: number,
    done: (r: object) => void,
  ) => {
    kinds.push(kind)
    const count = kinds.filter((other) => other === kind).length
    const value =
      kind === 'status'
        ? { role: count > polls ? 'follower' : 'leader', voters: ['n1', 'n2'] }
        : { rejection: count <= rejections ? 'behind' : undefined }
    done({ ok: true, value })
  }
  const links = { peers: () => [{ connected }] } as unknown as Links
  await transferGroupLeaders(
    { ask } as unknown as ExternalCaller,
    nodeName('n1'),
    [groupId('g')],
    links,
  )
  return kinds
}

test('a stopping leader waits until another member leads', async () => {
  assert.deepEqual(await requestsSent(2, true), ['status', 'transfer-leader', 'status', 'status'])
})

test('a stopping leader does not wait if no peer is connected', async () => {
  assert.deepEqual(await requestsSent(Number.POSITIVE_INFINITY, false), [])
})

test('a rejected transfer is retried until one is accepted', async () => {
  const kinds = await requestsSent(5, true, 2)
  assert.equal(kinds.filter((kind) => kind === 'transfer-leader').length, 3)
})
