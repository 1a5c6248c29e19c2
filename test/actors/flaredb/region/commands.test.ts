/** Admission of commands by a region's leader. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { regionActor } from '../../../../src/actors/flaredb/region/protocol.ts'
import { commit, mutation, prewrite, put, write } from '../../../core/flaredb/region/commands.ts'
import { FIRST, RegionCluster } from '../../../support/region-cluster.ts'

test('commands that wait for a lock do not keep out the commit that releases it', async () => {
  const maxWaiting = 4
  const cluster = new RegionCluster({ nodes: 1, limits: { maxWaiting } })
  await cluster.bootstrap()
  const leader = await cluster.waitForServing()
  const startTs = await cluster.timestamp()
  await cluster.write(prewrite(startTs, 'a', [mutation('a', 'locked')]))
  const commitTs = await cluster.timestamp()

  const request = {
    kind: 'write',
    epoch: { version: 1, confVer: 1 },
    command: write([put('a', 'waited')]),
    timestamp: commitTs,
    wait: { priority: undefined, waitMs: 1000 },
  } as const
  const outcomes: string[] = []
  const region = regionActor.ref(leader, String(FIRST))
  const external = cluster.node(leader).external(1)
  for (let i = 0; i < maxWaiting; i++) {
    external.ask(region, request, 5000, (result) =>
      outcomes.push(result.ok ? result.value.op : result.reason),
    )
  }
  await cluster.world.advance(100)
  assert.deepEqual(outcomes, [])

  assert.equal((await cluster.write(commit(startTs, commitTs, ['a']))).op, 'committed')
  await cluster.world.advance(100)
  assert.deepEqual(outcomes, Array(maxWaiting).fill('written'))
})
