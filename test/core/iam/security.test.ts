/**
 * Checks that each item of the checklist in docs/internals/security.md has tests and names their
 * files.
 */

import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { RPCS } from '../../support/rpcs.ts'

/** The number of checklist items. */
const POINTS = 32
const TESTS = new URL('../../', import.meta.url)
const page = readFileSync(new URL('../../../docs/internals/security.md', import.meta.url), 'utf8')

/** The test file filters that the page lists for each item. */
const stated = new Map(
  [...page.matchAll(/^\| (\d+) \|.*\| ([^|]+) \|$/gm)].map(([, point, shown = '']) => [
    Number(point),
    [...shown.matchAll(/`T ([^`]+)`/g)].map(([, word = '']) => word),
  ]),
)

/** For each item, the files that have a test with its number. */
function cited(): ReadonlyMap<number, readonly string[]> {
  const found = new Map<number, string[]>()
  for (const name of readdirSync(TESTS, { recursive: true, encoding: 'utf8' })) {
    if (!name.endsWith('.test.ts')) continue
    const source = readFileSync(new URL(name, TESTS), 'utf8')
    const titles = source.matchAll(/^ *(?:test|it|describe)\(\s*['"`]security ([\d, ]+): /gm)
    for (const point of [...titles].flatMap(([, points = '']) => points.split(', ').map(Number))) {
      found.set(point, [...(found.get(point) ?? []), `test/${name}`])
    }
  }
  return found
}

test('the page lists all checklist items in order', () => {
  assert.deepEqual(
    [...stated.keys()],
    Array.from({ length: POINTS }, (_, i) => i + 1),
  )
})

test('each item has tests, and the page names all their files', () => {
  const files = cited()
  for (const [point, words] of stated) {
    const found = files.get(point) ?? []
    assert.ok(found.length > 0, `no test is called "security ${point}: …"`)
    for (const word of words) {
      const isThere = found.some((file) => file.includes(word))
      assert.ok(isThere, `T ${word} runs no test of point ${point}`)
    }
    const unnamed = found.filter((file) => !words.some((word) => file.includes(word)))
    assert.deepEqual(
      unnamed,
      [],
      `tests of point ${point} that docs/internals/security.md does not name`,
    )
  }
  assert.deepEqual(
    [...files.keys()].filter((point) => !stated.has(point)),
    [],
  )
})

test('the page documents the permission of every IAM RPC', () => {
  const methods = RPCS.filter((name) => name.startsWith('iam.v1.'))
  assert.ok(methods.length > 0)
  assert.deepEqual(
    methods.filter((name) => !page.includes(`\`${name.slice('iam.v1.'.length)}\``)),
    [],
  )
})
