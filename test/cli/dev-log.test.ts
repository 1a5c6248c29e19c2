/** How `plasma dev` prints the node's log. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stripVTControlCharacters } from 'node:util'
import { printLog } from '../../src/cli/dev/log.ts'

test('a line of context.log is printed with its actor and fields', (t) => {
  const { mock } = t.mock.method(console, 'log', () => {})
  const origin = { kind: 'order', key: '1', handler: 'pay' }
  const line = { level: 30, time: '', ...origin, text: 'paid', fields: { cents: 5 } }
  printLog(JSON.stringify({ ...line, msg: 'actor log' }), { root: '', inputs: [] })
  const printed = stripVTControlCharacters(mock.calls[0]?.arguments[0])
  assert.match(printed, / order\/1 pay: paid cents=5$/)
})
