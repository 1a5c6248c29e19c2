/** What a socket's session does when its user renews the token, or does not read. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { OnPush } from '../../../src/api/durable/attachments.ts'
import { SocketSession } from '../../../src/api/durable/socket/session.ts'

test('only new claims are sent to the hosts, and only as fast as the rate allows', () => {
  const seen = { renewals: 0, inputs: [] as string[], isClosed: false }
  let allowance = 1
  const attachment = { renew: () => void seen.renewals++, broadcast() {}, close() {} }
  const session = new SocketSession(
    {
      authenticate: (claims = '', done) =>
        done({ ok: true, value: { user: { id: 'ada', claims } } }),
      call: () => assert.fail(),
      spend: () => allowance-- > 0,
      admit(_, __, done) {
        const attach = (
          { input }: { input: string },
          _: unknown,
          opened: (outcome: object) => void,
        ) => {
          seen.inputs.push(input)
          opened({ ok: true, value: attachment })
        }
        const identity = { user: { id: 'ada', claims: 'first' } }
        done({ ok: true, value: { identity, router: { attach } as never } })
        return () => {}
      },
    },
    { send() {}, isCongested: false, close: () => Object.assign(seen, { isClosed: true }) },
  )
  const authenticate = (token: string) =>
    session.receive(`${JSON.stringify({ type: 'auth', token })}\n`)
  authenticate('first')
  session.receive('{"id":1,"type":"connect","kind":"room","key":"a"}\n"a body"')
  for (const token of ['first', 'first', 'second']) authenticate(token)
  assert.deepEqual(seen, { renewals: 1, inputs: [''], isClosed: false })
  authenticate('third')
  assert.deepEqual(seen, { renewals: 1, inputs: [''], isClosed: true })
})

test('the results that wait for a slow client are bounded, and only the latest of a watch counts', () => {
  const pushes: OnPush[] = []
  const sent: string[] = []
  const output = { send: (text: string) => sent.push(text), isCongested: false, close() {} }
  const session = new SocketSession(
    {
      authenticate: (_, done) => done({ ok: true, value: {} }),
      call: () => assert.fail(),
      spend: () => true,
      admit(_, __, done) {
        const attach = (_: unknown, onPush: OnPush) => pushes.push(onPush)
        done({ ok: true, value: { identity: {}, router: { attach } as never } })
        return () => {}
      },
    },
    output,
  )
  session.receive('{"type":"auth"}\n')
  for (let id = 1; id <= 10; id++)
    session.receive(`{"id":${id},"type":"watch","kind":"room","key":"a","name":"read"}\n`)
  output.isCongested = true
  const data = `"${'x'.repeat(1_000_000)}"`
  for (const _ of [1, 2]) for (const push of pushes) push({ type: 'value', data })
  assert.equal(session.postponedBytes, 8 * data.length)
  output.isCongested = false
  session.drained()
  const types = sent
    .map((text) => JSON.parse(text))
    .map(({ type, problem }) => problem?.code ?? type)
  assert.deepEqual(types, ['ready', 'overloaded', 'overloaded', ...Array(8).fill('value')])
  assert.equal(session.postponedBytes, 0)
})
