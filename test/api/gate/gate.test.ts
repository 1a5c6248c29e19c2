/** The gate: asked about each request of each call, and nothing of a call goes on without its word. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { EchoServer, said, statusIn } from '../../support/echo-server.ts'
import { frame, type RawAnswer, RawGrpc } from '../../support/raw-grpc.ts'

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
  const call = (method: string, gate: string, ...texts: readonly string[]): Promise<RawAnswer> => {
    const messages = Buffer.concat(texts.map((text) => frame(said(text))))
    return raw.call(`/test.Echo/${method}`, [messages], { 'x-gate': gate })
  }
  /** Of messages with a status that is not 0: seven bytes each. */
  const statusesIn = (body: Buffer): number[] =>
    Array.from({ length: body.length / 7 }, (_, i) => statusIn(body.subarray(7 * i, 7 * i + 7)))

  for (const gate of ['now', 'later']) {
    it(`sees what is asked and may refuse it, ${gate}`, async () => {
      assert.equal(statusIn((await call('Length', gate, 'yes')).body), 3)
      const refused = await call('Length', gate, 'no')
      assert.deepEqual([refused.status, refused.message], ['7', 'not for you'])
    })
    it(`is asked about each message of a stream, in their order, ${gate}`, async () => {
      const all = await call('Both', gate, 'a', 'bb', 'ccc')
      assert.deepEqual([all.status, statusesIn(all.body)], ['0', [1, 2, 3]])
      const cut = await call('Both', gate, 'a', 'no', 'ccc')
      assert.deepEqual([cut.status, cut.message], ['7', 'not for you'])
      assert.deepEqual(statusesIn(cut.body), [1])
    })
  }

  it('that fails lets nothing through', async () => {
    for (const method of ['Length', 'Both']) {
      const { status, message } = await call(method, 'broken', 'a')
      assert.deepEqual([status, message], ['2', 'a bug of the gate'])
    }
  })
})
