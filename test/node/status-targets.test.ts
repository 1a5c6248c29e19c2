/** Which node's survey `plasma status` and `ok-to-stop` believe. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { it, type TestContext } from 'node:test'
import { fetchTolerance, type NamedTarget } from '../../src/cli/status/targets.ts'

/** Serves a node's two pages. The node answers nothing before `ready` resolves. */
async function serveNode(t: TestContext, node: string, survey: object, ready?: Promise<unknown>) {
  const surveyed = Promise.withResolvers<void>()
  const server = createServer(async ({ url }, response) => {
    await ready
    if (url === '/tolerance') surveyed.resolve()
    response.end(JSON.stringify(url === '/tolerance' ? survey : { node }))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const target: NamedTarget = { url, credentials: () => undefined }
  return { target, surveyed: surveyed.promise }
}

for (const cause of ['link-down', 'node-down'])
  it(`asks a second node if the first one finds ${cause} for itself`, async (t) => {
    const quorums = [{ name: 'Chainfire', voters: 3, healthy: ['n2', 'n3'] }]
    const partial = { quorums, findings: [{ cause, subject: 'n1' }] }
    const whole = { quorums, findings: [] }
    const n1 = await serveNode(t, 'n1', partial)
    const n2 = await serveNode(t, 'n2', whole, n1.surveyed)
    assert.deepEqual(await fetchTolerance([n1.target, n2.target]), { report: whole })
    assert.deepEqual(await fetchTolerance([n1.target]), { report: partial })
  })
