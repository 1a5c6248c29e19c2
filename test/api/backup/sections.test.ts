/** Reading FlareDB for a backup while it changes. The simulator adds faults, splits and merges. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FLARE_OPTIONS } from '../../../src/actors/flaredb/options.ts'
import { flareRecords } from '../../../src/api/flaredb/backup-section.ts'
import { BACKUP_LIMITS } from '../../../src/api/flaredb/router/backup-reader.ts'
import type { Outcome } from '../../../src/api/flaredb/router/outcome.ts'
import { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import { nodeName } from '../../../src/base/ids.ts'
import { advanceSafePoint } from '../../../src/core/flaredb/placement/safe-point.ts'
import { composeTs, MAX_TS, NO_TS } from '../../../src/core/flaredb/region/timestamps.ts'
import type { NamespaceMode } from '../../../src/core/flaredb/region/types.ts'
import { describeDefects } from '../../../src/formats/backup/defects.ts'
import type { FlareRecord } from '../../../src/formats/backup/records.ts'
import { collect } from '../../support/collect.ts'
import { FlareWorld, putOf } from '../../support/flare-world.ts'
import { text } from '../../support/requests.ts'

const N1 = nodeName('n1')
const MINUTE = 60_000
const placement = { ...FLARE_OPTIONS.placement, keepVersionsMs: 1000 }
const shortLived = () => new FlareWorld({ nodes: 1, flare: { ...FLARE_OPTIONS, placement } })

test('a slow backup holds the safe point, and a stalled one loses it', async () => {
  const world = shortLived()
  const { cluster } = world
  const keys = ['a', 'b', 'c', 'd', 'e', 'f']
  for (const key of keys) await world.put(key, 'old')
  const router = FlareRouter.create(cluster.node(N1).external(1), { node: N1, timeoutMs: 1000 })
  const reader = router.backup(world.known, { ...BACKUP_LIMITS, holdMs: MINUTE, pageRows: 1 })
  const next = () => new Promise<Outcome<FlareRecord | undefined>>((done) => reader.next(done))
  await world.value(next())
  await world.value(next())
  for (const key of keys) await world.put(key, 'new')
  for (const key of keys.slice(0, 4)) {
    await cluster.world.advance(50_000)
    const record = await world.value(next())
    const rows = record?.type === 'rows' ? record.rows : []
    assert.deepEqual(
      rows.map((row) => `${text(row.key)} ${text(row.value)}`),
      [`${key} old`],
    )
  }
  await cluster.world.advance(2.5 * MINUTE)
  const outcome = await world.outcome(next())
  assert.match(outcome.ok ? '' : outcome.problem.text, /namespace default: .* backup stalled/)
})

test('a backup that is abandoned releases the safe point', async () => {
  const world = shortLived()
  await world.put('a', 'v')
  const records = flareRecords(world.flare(), world.known)
  const { value } = await world.cluster.resolve(records.next())
  assert.ok(value?.type === 'flare')
  await world.cluster.world.advance(1.1 * MINUTE)
  assert.equal(await world.safePoint(), value.timestamp)
  await records.return()
  await world.cluster.world.advance(1.1 * MINUTE)
  assert.ok((await world.safePoint()) > value.timestamp)
})

test('the safe point stays held while the preceding records are read', async () => {
  const world = shortLived()
  await world.put('a', 'v')
  const limits = { ...BACKUP_LIMITS, holdMs: MINUTE }
  const records = flareRecords(world.flare(), world.known, limits, [1, 2, 3, 4])
  for (const expected of [1, 2, 3, 4]) {
    assert.equal((await world.cluster.resolve(records.next())).value, expected)
    await world.cluster.world.advance(50_000)
  }
  const { value } = await world.cluster.resolve(records.next())
  assert.deepEqual(value, { type: 'flare', timestamp: await world.safePoint() })
})

test('only a backup holds the safe point for more than an hour', () => {
  const ts = composeTs(1000, 0)
  const heldBy = (service: string) =>
    advanceSafePoint(
      { safePoint: NO_TS, services: [{ service, ts, untilMs: 200 * MINUTE }] },
      composeTs(100 * MINUTE, 0),
      { keepMs: MINUTE, oldestLock: MAX_TS },
    ).safePoint
  assert.equal(heldBy('backup/1'), ts)
  assert.ok(heldBy('watch/1') > ts)
})

test('a backup has a namespace that is created between its timestamp and its list', async () => {
  const world = new FlareWorld({ nodes: 1 })
  await world.put('a', 'v')
  const toCreate = ['first', 'second']
  const flare = world.interceptedFlare(N1, ({ kind }, send) => {
    const name = kind === 'list-namespaces' ? toCreate.shift() : undefined
    if (name === undefined) send()
    else void world.flare().createNamespace(name, 'strong').then(send)
  })
  const records = await world.cluster.resolve(collect(flareRecords(flare, world.known)), MINUTE)
  assert.deepEqual(
    records.flatMap((record) => (record.type === 'namespace' ? record.name : [])),
    ['default', 'first', 'second'],
  )
  assert.ok(records.every(({ type }) => type !== 'defect'))
})

/**
 * Returns the defects of a backup, if `disturb` runs after it has listed the namespace `n`. Asserts
 * that the backup goes on to the next namespace.
 */
async function defectsAfter(mode: NamespaceMode, disturb: (world: FlareWorld) => Promise<unknown>) {
  const world = new FlareWorld({ nodes: 1 })
  await world.value(world.flare().createNamespace('n', mode))
  await world.value(world.flare().createNamespace('other', 'strong'))
  const ops = [putOf('a', 'v')]
  if (mode === 'strong') await world.value(world.flare().batch('n', ops, undefined))
  await world.value(world.flare().batch('other', [putOf('b', 'v')], undefined))
  const records = flareRecords(world.flare(), world.known)
  await world.cluster.resolve(records.next())
  await disturb(world)
  await world.cluster.world.advance(10_000)
  const rest = await world.cluster.resolve(collect(records), MINUTE)
  const last = rest.at(-1)
  assert.deepEqual(last?.type === 'rows' && last.rows.map(({ key }) => text(key)), ['b'])
  return describeDefects(rest.filter((record) => record.type === 'defect'))
}

test('a backup lists a dropped namespace as missing, even if it is created again', async () => {
  const defects = await defectsAfter('strong', async (world) => {
    await world.value(world.flare().dropNamespace('n', false))
    await world.value(world.flare().createNamespace('n', 'strong'))
  })
  assert.equal(defects, 'flare/n is missing: it was dropped during the backup')
})

test('a backup lists a namespace as missing if it changes its mode', async () => {
  const change = (mode: NamespaceMode) => (world: FlareWorld) =>
    world.value(world.flare().setNamespaceMode('n', mode))
  const changed = 'flare/n is missing: its mode changed during the backup'
  assert.equal(await defectsAfter('strong', change('eventual')), changed)
  assert.equal(await defectsAfter('eventual', change('strong')), changed)
  const thereAndBack = async (world: FlareWorld) => {
    await change('eventual')(world)
    await world.cluster.world.advance(10_000)
    await change('strong')(world)
  }
  assert.match(await defectsAfter('strong', thereAndBack), /^flare\/n is missing: .* its mode/)
})
