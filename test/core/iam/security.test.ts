/** docs/security.md and the tests hold each other: each point of the list has tests with its number, and they are where the page says. */

import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { RPCS } from '../../support/rpcs.ts'

const POINTS = 32
const TESTS = new URL('../../', import.meta.url)
const page = readFileSync(new URL('../../../docs/security.md', import.meta.url), 'utf8')

/** By point, what `T` is said to run. */
const stated = new Map(
  [...page.matchAll(/^\| (\d+) \|.*\| ([^|]+) \|$/gm)].map(([, point, shown = '']) => [
    Number(point),
    [...shown.matchAll(/`T ([^`]+)`/g)].map(([, word = '']) => word),
  ]),
)

/** By point, the files with a test whose title begins with its number. */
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

test('the page has all points of the security checklist, in their order', () => {
  assert.deepEqual(
    [...stated.keys()],
    Array.from({ length: POINTS }, (_, i) => i + 1),
  )
})

test('each point has tests with its number, and the page names each file of them', () => {
  const files = cited()
  for (const [point, words] of stated) {
    const found = files.get(point) ?? []
    assert.ok(found.length > 0, `no test is called "security ${point}: …"`)
    for (const word of words) {
      const isThere = found.some((file) => file.includes(word))
      assert.ok(isThere, `T ${word} runs no test of point ${point}`)
    }
    const unnamed = found.filter((file) => !words.some((word) => file.includes(word)))
    assert.deepEqual(unnamed, [], `tests of point ${point} that docs/security.md does not name`)
  }
  assert.deepEqual(
    [...files.keys()].filter((point) => !stated.has(point)),
    [],
  )
})

test('the page says what every RPC of IAM requires', () => {
  const methods = RPCS.filter((name) => name.startsWith('iam.v1.'))
  assert.ok(methods.length > 0)
  assert.deepEqual(
    methods.filter((name) => !page.includes(`\`${name.slice('iam.v1.'.length)}\``)),
    [],
  )
})
