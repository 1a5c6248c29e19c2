/** The check that decides whether a node may write and send the formats of a cluster version. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hasClusterVersion } from '../../src/actors/options.ts'
import { VERSIONS } from '../../src/base/versions.ts'
import { initialRoster } from '../../src/core/membership/roster.ts'

test('a node has the cluster version of its confirmed roster, and all lower ones', () => {
  const at = (version: number) => ({ confirmedRoster: () => initialRoster('c', [], version) })
  assert.equal(hasClusterVersion(at(VERSIONS.max - 1), VERSIONS.max), false)
  assert.equal(hasClusterVersion(at(VERSIONS.max), VERSIONS.max), true)
  assert.equal(hasClusterVersion(at(VERSIONS.max), VERSIONS.max - 1), true)
})

test('a node without a confirmed roster has no cluster version', () => {
  assert.equal(hasClusterVersion({ confirmedRoster: () => undefined }, VERSIONS.min), false)
})
