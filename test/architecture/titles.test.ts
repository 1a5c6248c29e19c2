/** A test's title says what it checks. An ID would need a table to explain it. */

import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'

const TESTS = join(import.meta.dirname, '..')
const TITLE = /\b(?:test|it|describe)\(\s*['"`](.*)/g
/** Such as `W4`, `R-13`, `KV-I3`, `2.3` and `security 28`. */
const ID = /^(?!UTF-|CRC-|SHA-|V8)(?:[A-Z]\d+|(?:[A-Z]+-)+I?\d+|\d\.\d|security \d+)\b/

test('no title of a test starts with an ID', () => {
  const titles = globSync('**/*.ts', { cwd: TESTS }).flatMap((path) =>
    [...readFileSync(join(TESTS, path), 'utf8').matchAll(TITLE)].map(([, title = '']) => title),
  )
  assert.ok(titles.length > 0)
  assert.deepEqual(
    titles.filter((title) => ID.test(title)),
    [],
  )
})
