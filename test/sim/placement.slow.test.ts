/** Generated clusters with zones and learners. */

// @covers placement membership sim/placement

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { IS_FULL_TIER } from '../support/tier.ts'
import { missedBy } from './seeds.ts'

it('regions follow the rules of placement, and the cluster survives what it says', async () => {
  assert.deepEqual(await missedBy('placement', IS_FULL_TIER ? 24 : 6), [])
})
