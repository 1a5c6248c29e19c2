/** Leadership transfer during a graceful shutdown. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  type GroupProtocol,
  RECOVERING_STATUS,
} from '../../../src/actors/chainfire/group/protocol.ts'
import { groupId, nodeName } from '../../../src/base/ids.ts'
import type { Links } from '../../../src/net/link.ts'
import { transferGroupLeaders } from '../../../src/node/cluster/leader-transfer.ts'
import type { ExternalCaller, ReplyOf } from '../../../src/runtime/index.ts'
import { UNREACHABLE_CALLER } from '../../support/client-server.ts'
import { unused } from '../../support/unused.ts'

/**
 * Returns the requests sent to a member that leads for `polls` polls and rejects some transfers.
 */
async function requestsSent(polls: number, connected: boolean, rejections = 0): Promise<string[]> {
  const kinds: string[] = []
  const count = (kind: string) => kinds.filter((other) => other === kind).length
  const replies: { [K in 'status' | 'transfer-leader']: () => ReplyOf<GroupProtocol, K> } = {
    status: () => ({
      ...RECOVERING_STATUS,
      role: count('status') > polls ? 'follower' : 'leader',
      voters: ['n1', 'n2'],
    }),
    'transfer-leader': () => ({
      rejection: count('transfer-leader') <= rejections ? 'behind' : undefined,
    }),
  }
  const external: ExternalCaller = {
    ...UNREACHABLE_CALLER,
    ask(_to, { kind }, _timeoutMs, onResult) {
      kinds.push(kind)
      onResult({ ok: true, value: replies[kind === 'status' ? 'status' : 'transfer-leader']() })
    },
  }
  const peer = { name: nodeName('n2'), connected, sentBytes: 0, receivedBytes: 0, droppedFrames: 0 }
  const links: Links = { peers: () => [peer], send: unused, reject: unused, close: unused }
  await transferGroupLeaders(external, nodeName('n1'), [groupId('g')], links)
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
