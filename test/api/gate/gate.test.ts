/** The gate runs for every request message, and the handler sees only those that it admits. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { EchoServer, echoRequest, statusIn } from '../../support/echo-server.ts'
import { frame, RawGrpc, type RawResponse } from '../../support/raw-grpc.ts'

describe('the gate', { timeout: 20_000 }, () => {
  const echo = new EchoServer()
  let raw: RawGrpc
  before(async () => {
    raw = new RawGrpc(await echo.listen())
  })
  after(async () => {
    raw.close()
    await echo.close()
  })
  const call = (
    method: string,
    gate: string,
    ...texts: readonly string[]
  ): Promise<RawResponse> => {
    const messages = Buffer.concat(texts.map((text) => frame(echoRequest(text))))
    return raw.call(`/test.Echo/${method}`, [messages], { 'x-gate': gate })
  }
  /** Parses responses with a nonzero status, which are seven bytes each. */
  const statusesIn = (body: Buffer): number[] =>
    Array.from({ length: body.length / 7 }, (_, i) => statusIn(body.subarray(7 * i, 7 * i + 7)))

  for (const gate of ['now', 'later']) {
    it(`receives the decoded request and can reject it (${gate})`, async () => {
      assert.equal(statusIn((await call('Length', gate, 'yes')).body), 3)
      const rejected = await call('Length', gate, 'no')
      assert.deepEqual([rejected.status, rejected.message], ['7', 'denied by the gate'])
    })
    it(`runs for each message of a stream, in order (${gate})`, async () => {
      const all = await call('Both', gate, 'a', 'bb', 'ccc')
      assert.deepEqual([all.status, statusesIn(all.body)], ['0', [1, 2, 3]])
      const aborted = await call('Both', gate, 'a', 'no', 'ccc')
      assert.deepEqual([aborted.status, aborted.message], ['7', 'denied by the gate'])
      assert.deepEqual(statusesIn(aborted.body), [1])
    })
  }

  it('fails the call if it throws', async () => {
    for (const method of ['Length', 'Both']) {
      const { status, message } = await call(method, 'broken', 'a')
      assert.deepEqual([status, message], ['2', 'gate bug'])
    }
  })
})
