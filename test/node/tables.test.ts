/** A table is safe to print, whatever names tenants have chosen. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import colors from 'picocolors'
import { formatTable, jsonOf } from '../../src/cli/output.ts'

it("a cell keeps the command's colours, but cannot move the cursor or hide text", () => {
  const red = colors.createColors(true).red('deny')
  const table = formatTable(['effect', 'label'], [[red, '\x1b[1A\x1b[2K\r\x1b[8mforged']])
  assert.ok(table.includes(red))
  assert.ok(table.includes('\\u001b[1A\\u001b[2K\\r\\u001b[8mforged'))
})

it('one huge cell does not widen every row without limit', () => {
  const rows = [['x'.repeat(200_000)], ...Array.from({ length: 100 }, () => ['small'])]
  assert.ok(formatTable(['id'], rows).length < 200_000)
})

it('JSON output escapes the characters that a terminal would interpret, and keeps its value', () => {
  const record = { resource: 'a\u009b2J\u202eé' }
  assert.equal(jsonOf(record), '{"resource":"a\\u009b2J\\u202eé"}')
  assert.deepEqual(JSON.parse(jsonOf(record)), record)
})
