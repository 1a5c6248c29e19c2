/** The command line of `plasma bench`. */

import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { test } from 'node:test'
import { parseOptions } from '../../bench/options.ts'

test('--baseline adds a system, and needs a clone with its dependencies', (t) => {
  const clone = mkdtempSync(join(tmpdir(), 'plasma-baseline-'))
  t.after(() => rmSync(clone, { recursive: true }))
  const parse = (systems: string, ...args: string[]) =>
    parseOptions(['put-256', '--systems', systems, ...args])
  assert.throws(() => parse('baseline'), /add --baseline DIR/)
  assert.throws(() => parse('default', '--baseline', clone), /in which "npm ci" has run/)
  mkdirSync(join(clone, 'node_modules'))
  for (const systems of ['default', 'default,baseline']) {
    const options = parse(systems, '--baseline', relative('.', clone))
    assert.deepEqual([options?.systems, options?.baseline], [['default', 'baseline'], clone])
  }
})
