import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { isGlance, writeGlance } from '../../../src/api/iam/rest/glance.ts'

const NOW_MS = 1_800_000_000_000
const MINUTE_MS = 60_000

describe('a glance at figures', () => {
  const glance = writeGlance('current', NOW_MS)

  it('is good for a minute, under any secret in use', () => {
    assert.ok(isGlance(glance, ['next', 'current'], NOW_MS))
    assert.ok(isGlance(glance, ['current'], NOW_MS + MINUTE_MS - 1))
    assert.ok(!isGlance(glance, ['current'], NOW_MS + MINUTE_MS))
    assert.ok(!isGlance(glance, ['next'], NOW_MS))
  })

  it('cannot be made to last', () => {
    const [head, until, proof] = glance.split('_')
    assert.ok(!isGlance([head, Number(until) + 1, proof].join('_'), ['current'], NOW_MS))
    assert.ok(!isGlance(writeGlance('current', NOW_MS + 10 * MINUTE_MS), ['current'], NOW_MS))
  })

  it('is nothing else', () => {
    for (const text of ['', 'plasmag_', `${glance}x`, `plasmag_1_${'A'.repeat(43)}`]) {
      assert.ok(!isGlance(text, ['current'], NOW_MS), text)
    }
  })
})
