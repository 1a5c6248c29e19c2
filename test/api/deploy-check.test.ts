/** The check of a deployment, while another node does not answer. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { checkDeployment } from '../../src/api/deploy/check.ts'
import { nodeName } from '../../src/base/ids.ts'
import { NOTHING_CHECKED } from '../../src/core/durable/findings.ts'

const [n1, n2] = [nodeName('n1'), nodeName('n2')]

/** n2 gets its request, and then does as `onAsked` says. */
function check(onAsked: (linked: Set<string>, reply: (result: object) => void) => void) {
  const linked = new Set([n1, n2])
  const external = {
    nowMs: () => 0,
    isConnected: (node: never) => linked.has(node),
    after: (_: number, run: () => void) => Boolean(setImmediate(run)),
    ask({ node }: { node: string }, _: unknown, _ms: number, reply: (result: object) => void) {
      if (node === n1) reply({ ok: true, value: { checked: NOTHING_CHECKED } })
      else onAsked(linked, reply)
    },
  }
  return checkDeployment({ node: n1, external, timeoutMs: 1000 } as never, {
    hash: '',
    kinds: [],
    nodes: [n1, n2],
    isQuick: true,
    isCancelled: () => false,
    onProgress() {},
  })
}

it('does not wait for a node that goes down', async () => {
  assert.equal((await check((linked) => linked.delete(n2))).ok, true)
})

it('refuses if a node that is up does not answer', async () => {
  const outcome = await check((_, reply) => reply({ ok: false, reason: 'timeout' }))
  assert.match(outcome.ok ? '' : outcome.problem.text, /n2: no reply/)
})
