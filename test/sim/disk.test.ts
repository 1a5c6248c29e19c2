/** Tests the simulated disk against the store contract, and its crash behaviour. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { SimDisk } from '../../sim/engine/world/disk.ts'
import { SimFiles } from '../../sim/engine/world/files.ts'
import { Randomness } from '../../sim/engine/world/random.ts'
import { Scheduler } from '../../sim/engine/world/scheduler.ts'
import type { StoreOp } from '../../src/storage/store.ts'
import { type StoreUnderTest, storeContract } from '../contracts/store.ts'

/**
 * Runs the scheduler in the background for the asynchronous contract tests. Returns a function that
 * stops it.
 */
function runInBackground(scheduler: Scheduler): () => void {
  let running = true
  const turn = (): void => {
    if (!running) return
    for (let i = 0; i < 100 && scheduler.step(Number.MAX_SAFE_INTEGER); i++);
    setImmediate(turn)
  }
  setImmediate(turn)
  return () => {
    running = false
  }
}

function openOn(scheduler: Scheduler, disk: SimDisk, stop: () => void): StoreUnderTest {
  const { store, close } = disk.open()
  return {
    store,
    reopen: async () => {
      close()
      return openOn(scheduler, disk, stop)
    },
    close: async () => {
      close()
      stop()
    },
  }
}

storeContract('the simulated disk', async () => {
  const { scheduler, disk } = world(1)
  return openOn(scheduler, disk, runInBackground(scheduler))
})

function world(seed: number): { scheduler: Scheduler; disk: SimDisk } {
  const randomness = new Randomness(seed)
  const scheduler = new Scheduler(randomness.stream('sched', ''))
  return {
    scheduler,
    disk: new SimDisk(scheduler, randomness.stream('disk', 'n1'), 'n1'),
  }
}

const put = (key: string, value: string): StoreOp => ({
  type: 'put',
  key: new TextEncoder().encode(key),
  value: new TextEncoder().encode(value),
})
const has = (disk: SimDisk, key: string): boolean =>
  disk.rows.get(new TextEncoder().encode(key)) !== undefined

it('a slow read returns the state at its start, after later writes', () => {
  const { scheduler, disk } = world(1)
  const { store } = disk.open()
  const write = put('k', 'v')
  const range = { from: write.key, to: Uint8Array.of(255) }
  const events: unknown[] = []
  disk.slowReads = { ppm: 1_000_000, byUs: [50_000, 60_000] }
  store.getMany([write.key], (_, values) => events.push(values?.[0]))
  store.scan(range, { rows: 1, bytes: 100 }, (_, page) => events.push(page?.rows[0]))
  store.commit([write], () => events.push('written'))
  while (scheduler.step(Number.MAX_SAFE_INTEGER));
  assert.deepEqual(events, ['written', undefined, undefined])
})

it('a crash keeps all durable batches and a prefix of the others', () => {
  const survivorCounts = new Set<string>()
  for (let seed = 0; seed < 200; seed++) {
    const { scheduler, disk } = world(seed)
    const { store, close } = disk.open()
    let acknowledged = 0
    for (let i = 0; i < 12; i++) {
      store.commit([put(`a${i}`, ''), put(`b${i}`, '')], () => {
        acknowledged++
      })
    }
    const steps = seed % 6
    for (let i = 0; i < steps; i++) scheduler.step(Number.MAX_SAFE_INTEGER)
    const acknowledgedBefore = acknowledged
    close()
    while (scheduler.step(Number.MAX_SAFE_INTEGER));
    assert.equal(acknowledged, acknowledgedBefore, 'callbacks must not run after a crash')
    const kept = Array.from({ length: 12 }, (_, i) => has(disk, `a${i}`))
    assert.deepEqual(
      kept,
      Array.from({ length: 12 }, (_, i) => has(disk, `b${i}`)),
    )
    const first = kept.indexOf(false)
    assert.ok(
      first === -1 || !kept.slice(first).includes(true),
      'no batch may survive after a lost one',
    )
    assert.ok(
      kept.filter(Boolean).length >= acknowledgedBefore,
      'acknowledged batches must survive',
    )
    survivorCounts.add(String(kept.filter(Boolean).length))
  }
  assert.ok(
    survivorCounts.size > 3,
    `crashes must vary in what they keep: ${[...survivorCounts].join()}`,
  )
})

it('a full disk fails the batch and writes nothing of it', () => {
  const { scheduler, disk } = world(3)
  disk.freeBytes = 0
  let failure: Error | undefined
  disk.open().store.commit([put('a', '1')], (error) => {
    failure = error
  })
  while (scheduler.step(Number.MAX_SAFE_INTEGER));
  assert.match(String(failure), /ENOSPC/)
  assert.equal(has(disk, 'a'), false)
})

it('an append that fails after it was written completely survives the crash that follows', () => {
  const random = new Randomness(1).stream('disk', '')
  const append = { segment: 1, offset: 0, bytes: Uint8Array.of(1, 2, 3) }
  const complete = Array.from({ length: 20 }, () => new SimFiles()).filter((files) =>
    files.fail(append, random),
  )
  assert.ok(complete.length > 0)
  for (const files of complete) {
    files.crash(random)
    assert.deepEqual(files.content(1), append.bytes)
  }
})
