/** Simulated nodes keep the promises of a host on which all that actors do stands. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { scheduleOf } from '../../sim/suites.ts'
import { World } from '../../sim/engine/world/world.ts'

it('a shard that starts anew in a running process lives none of its old lives again', () => {
  const world = new World(scheduleOf('chainfire', 1), { lost() {}, mark() {} })
  const node = world.node('n1')
  node.start()
  while (node.shards[0] === undefined) assert.ok(world.kernel.step(1e9))
  const before = node.shards[0]
  node.crashShard(0)
  while (node.shards[0] === undefined || node.shards[0] === before) {
    assert.ok(world.kernel.step(1e9))
  }
  const generation = (shard: typeof before) => shard.inspect().actors[0]?.generation
  assert.notEqual(generation(node.shards[0]), generation(before))
})
