/** Namespace quotas reject writes that add data, but not deletes. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Outcome } from '../../../src/api/flaredb/router/async-router.ts'
import { EMPTY } from '../../../src/base/bytes.ts'
import type { WriteOp } from '../../../src/core/flaredb/region/types.ts'
import { FlareWorld, mutationOf, putOf } from '../../support/flare-world.ts'

const KIB = 1024
const BIG = 'x'.repeat(KIB)
const delOf = (name: string): WriteOp => ({ ...putOf(name, ''), action: 'delete', value: EMPTY })

const textOf = (result: Outcome<unknown>): string =>
  result.ok ? 'done' : `${result.problem.reason}: ${result.problem.text}`

/** Waits for a few store heartbeats. */
const settle = (world: FlareWorld) => world.cluster.world.advance(4000)

async function worldAtQuota(): Promise<FlareWorld> {
  const world = new FlareWorld()
  await world.put('first', '1')
  await world.value(world.flare().setNamespaceQuota('', { bytes: 16 * KIB, keys: undefined }))
  await settle(world)
  for (let i = 0; i < 40; i++) {
    const result = await world.outcome(world.flare().write('', putOf(`k${i}`, BIG), undefined))
    if (!result.ok) return world
  }
  return assert.fail('the 16 KiB quota accepted 40 KiB')
}

test('a region exceeds the quota by at most one write, and the error says how to raise it', async () => {
  const world = await worldAtQuota()
  const result = await world.outcome(world.flare().write('', putOf('more', '1'), undefined))
  assert.match(
    textOf(result),
    /^quota: namespace default has reached its limit of 16384 bytes; .*plasma flare ns set default --max-bytes N$/,
  )
  const { rows, bytes } = await world.value(
    world.flare().checksum('', { from: EMPTY, to: EMPTY }, undefined),
  )
  assert.ok(bytes < 18 * KIB, `${rows} rows, ${bytes} bytes`)
})

test('a full namespace accepts deletes, also in transactions, and aborts other transactions', async () => {
  const world = await worldAtQuota()
  const batch = await world.value(world.flare().batch('', [delOf('k1'), delOf('k2')], undefined))
  assert.equal(batch[0]?.outcome.type, 'written')
  const deletion = { ...mutationOf('k3', ''), action: 'delete' as const, value: EMPTY }
  assert.equal((await world.commit(await world.timestamp(), [deletion])).type, 'committed')
  const result = await world.outcome(
    world.flare().commit(await world.timestamp(), [mutationOf('k4', 'new')]),
  )
  assert.match(JSON.stringify(result), /has reached its limit of 16384 bytes/)
  const range = { from: EMPTY, to: EMPTY }
  assert.ok((await world.value(world.flare().deleteRange('', range, 1000))).keys > 5)
})

test('raising or removing a quota allows writes again, and other namespaces are unaffected', async () => {
  const world = await worldAtQuota()
  await world.value(world.flare().createNamespace('other', 'strong'))
  await world.value(world.flare().write('other', putOf('a', BIG), undefined))
  const raised = await world.value(
    world.flare().setNamespaceQuota('', { bytes: 24 * KIB, keys: undefined }),
  )
  assert.deepEqual(raised.quota, { bytes: 24 * KIB, keys: 0 })
  await settle(world)
  await world.put('raised', BIG)
  await world.value(world.flare().setNamespaceQuota('', { bytes: 0, keys: undefined }))
  await settle(world)
  for (let i = 0; i < 30; i++) await world.put(`free${i}`, BIG)
})

test('the quota covers all regions together, and a new leader enforces it', async () => {
  const world = new FlareWorld()
  for (const name of ['a', 'b', 'y', 'z']) await world.put(name, BIG)
  await world.split('m')
  await world.value(world.flare().setNamespaceQuota('', { bytes: 0, keys: 4 }))
  await settle(world)
  const tryWrite = async (name: string) =>
    textOf(await world.outcome(world.flare().write('', putOf(name, ''), undefined)))
  assert.match(await tryWrite('a'), /quota: .* 4 keys/)
  assert.match(await tryWrite('z'), /quota: .* 4 keys/)
  const leader = await world.cluster.waitForServing()
  world.cluster.crash(leader)
  const other = world.cluster.names.find((name) => name !== leader)
  const result = await world.outcome(world.flare(other).write('', putOf('z', ''), undefined))
  assert.match(textOf(result), /quota: .* 4 keys/)
  assert.deepEqual(await world.read(['a'], undefined, other), [BIG])
})
