/** What a socket's session does when its user renews the token. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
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
