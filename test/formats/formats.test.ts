/** Pins every stored or transmitted format. See README.md. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { changedEntries, readDump, refusal, toYaml } from './compare.ts'
import type { Tree } from './describe.ts'
import { type DumpFile, generate } from './generate.ts'

const { dump, missing } = await generate()

test('every schema and every hand-written encoder is in the dump', () => {
  const advice = 'add an entry to test/formats/samples that reaches'
  assert.ok(missing.length === 0, `${advice}\n${missing.join('\n')}`)
})

for (const [name, file] of Object.entries(dump)) {
  test(`the formats equal those in ${name}.yaml`, () => {
    const recorded = readDump(name) ?? { versions: {}, formats: {} }
    const changed = changedEntries(recorded, file)
    const show = ({ versions, formats }: DumpFile) =>
      toYaml({ versions, ...Object.fromEntries(changed.map((key) => [key, formats[key]])) })
    try {
      assert.equal(show(file), show(recorded))
    } catch (error) {
      const problem = refusal(recorded, file, false) ?? 'the dump is out of date'
      assert.fail(
        `${problem}, then run npm run formats. If only names or samples have changed, run ` +
          `npm run formats -- --names-only instead.\n${(error as Error).message}`,
      )
    }
  })
}

test('a change is recorded only under a raised version, unless it is a renaming', () => {
  const at = (version: number, row: Tree, others = {}): DumpFile => ({
    versions: { DISK_VERSION: version },
    formats: { row, ...others },
  })
  const row = { a: 'count', b: 'count' }
  const before = at(1, row)
  for (const after of [at(1, { a: 'count', c: 'count' }), at(1, row, { other: 'id' })]) {
    assert.match(refusal(before, after, false) ?? '', /raise DISK_VERSION/)
    assert.equal(refusal(before, after, true), undefined)
  }
  const changes = [
    { b: 'count', a: 'count' },
    { a: 'count', b: 'int' },
    { ...row, c: 'count' },
  ]
  for (const changed of changes) {
    assert.match(refusal(before, at(1, changed), true) ?? '', /row has changed; raise DISK_VERSION/)
    assert.equal(refusal(before, at(2, changed), false), undefined)
  }
  assert.ok(refusal(before, at(1, row, { '(actor new)': {} }), true))
  assert.ok(refusal(before, at(0, row), false))
})
