import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatLogLine } from '../../src/cli/status/live-view.ts'

test("the live view shows what actor code prints and logs, without a terminal's controls", () => {
  for (const msg of ['actor output', 'actor log']) {
    const line = `${formatLogLine(JSON.stringify({ level: 30, msg, text: 'charged\x1b[2J' }))}`
    assert.ok(line.includes('charged') && !line.includes('\x1b[2J'), line)
  }
})
