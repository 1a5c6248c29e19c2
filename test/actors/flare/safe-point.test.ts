/** The safe point over real actors: it goes on with the clock, waits for locks, and goes on when they have gone. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FLARE_OPTIONS, PLACEMENT_DRIVER, SYSTEM } from '../../../src/actors/flaredb/options.ts'
import { holdsKey } from '../../../src/core/region/descriptor.ts'
import {
  namespaceId,
  type RegionCommand,
  regionId,
  type Timestamp,
} from '../../../src/core/region/types.ts'
import type { Message } from '../../../src/runtime/message.ts'
import type { DriverSafePointIs } from '../../../src/wire/messages/driver-stores.ts'
import { FlareWorld } from '../../support/flare-world.ts'
import { key } from '../../support/scripted-regions.ts'

const MINUTE = 60_000

test('it passes no lock, of whatever region, and is on its way again when the lock has gone', async () => {
  const placement = { ...FLARE_OPTIONS.placement, keepVersionsMs: 1000 }
  const world = new FlareWorld({ flare: { ...FLARE_OPTIONS, placement } })
  const { cluster } = world
  await world.put('a', '1')
  await world.split('m')
  const safePoint = async (): Promise<Timestamp> => {
    const ask = { kind: 'driver.safe-point', service: '', at: 0n, ttlMs: 0 } as Message
    const [name] = cluster.names as [never]
    const is = await cluster.askAt(name, PLACEMENT_DRIVER, SYSTEM, ask)
    return (is as DriverSafePointIs).safePoint
  }
  const { regions } = await world.value(world.flare().regions('', regionId(0), 10))
  const region = regions.find(({ descriptor }) => holdsKey(descriptor, key('a')))?.descriptor.id
  const passes = async (stamp: Timestamp): Promise<void> => {
    for (let i = 0; i < 8 && (await safePoint()) <= stamp; i++) await cluster.world.advance(10_000)
    assert.ok((await safePoint()) > stamp, 'the safe point stands')
  }
  await passes(await world.stamp())

  const start = await world.stamp()
  const keys = [key('a')]
  const lock: RegionCommand = {
    op: 'prewrite',
    start,
    primary: key('a'),
    primaryNamespace: namespaceId(1),
    ttlMs: 4 * MINUTE,
    mutations: [{ key: key('a'), action: 'put', value: key('2') }],
    onePhase: false,
  }
  assert.equal((await cluster.write(lock, region)).op, 'prewritten')
  await cluster.world.advance(2 * MINUTE)
  assert.equal(await safePoint(), start - 1n)
  await cluster.write({ op: 'rollback', start, keys }, region)
  await passes(start)
})
