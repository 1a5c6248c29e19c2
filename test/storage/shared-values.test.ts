/** The files of an area that several shards write, and one of them collects. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { promisify } from 'node:util'
import { Worker } from 'node:worker_threads'
import { SimDisk } from '../../sim/engine/world/disk.ts'
import { Randomness } from '../../sim/engine/world/random.ts'
import { Scheduler } from '../../sim/engine/world/scheduler.ts'
import { keyBytes, keyText } from '../../src/base/bytes.ts'
import { BlockingBudget } from '../../src/storage/level/blocking-budget.ts'
import { openLevelStore } from '../../src/storage/level/level-store.ts'
import { withLock } from '../../src/storage/level/thread-lock.ts'
import { openRecord, sealRecord } from '../../src/storage/record.ts'
import type { ShardStore } from '../../src/storage/shard-store.ts'
import { DEFAULT_PAGE_LIMIT, type Page, rowBytes, type StoreOp } from '../../src/storage/store.ts'
import { AREA, LIMITS, VALUE_RANGE } from './machine.ts'

const VALUE_BYTES = 100
const names = (count: number) => Array.from({ length: count }, (_, i) => `v${1000 + i}`)

const put = (name: string): StoreOp => ({
  type: 'put',
  key: keyBytes(name),
  value: sealRecord(keyBytes(name), keyBytes(name.padEnd(VALUE_BYTES - 5))),
})
const remove = (name: string): StoreOp => ({
  type: 'delete',
  key: keyBytes(name),
  frees: VALUE_BYTES,
})

/** The shards of one node on a simulated disk. */
class Shards {
  readonly disk: SimDisk
  stores: ShardStore[] = []
  readonly marks: string[] = []
  readonly #scheduler: Scheduler
  #close = (): void => {}

  constructor(count: number) {
    const randomness = new Randomness(1)
    this.#scheduler = new Scheduler(randomness.stream('sched', ''))
    this.disk = new SimDisk(this.#scheduler, randomness.stream('disk', 'n1'), 'n1')
    this.restart(count)
  }

  get fileBytes(): number {
    return this.disk.files(AREA.series).bytes
  }

  restart(count: number, limits = LIMITS): void {
    this.#close()
    const { openShard, close } = this.disk.open()
    this.#close = close
    const mark = (name: string): void => void this.marks.push(name)
    this.stores = Array.from({ length: count }, (_, index) => {
      const writer = { index, count }
      const areas = [{ ...AREA, headerBytesOf: () => 3, recordsSizes: true, writer }]
      return openShard({ shard: index, limits, areas, mark }).store
    })
    for (const store of this.stores) store.startReclaiming()
    this.run()
  }

  run(): void {
    while (this.#scheduler.step(Number.MAX_SAFE_INTEGER));
  }

  /** Writes the operations in batches of ten. */
  write(shard: number, ops: readonly StoreOp[]): void {
    for (let i = 0; i < ops.length; i += 10)
      this.stores[shard]?.commit(ops.slice(i, i + 10), assert.ifError)
    this.run()
  }

  /** Lets enough time pass for any garbage to be collected. The collector is asked first. */
  wait(): void {
    for (let ms = 0; ms <= LIMITS.quietMs; ms += LIMITS.checkMs) {
      for (const store of this.stores.toReversed()) store.checkGarbage()
      this.run()
    }
  }

  /** Returns the error with which a start would end. */
  checkFiles(): string | undefined {
    const errors: (Error | undefined)[] = []
    for (const store of this.stores) store.checkValueFiles((error) => errors.push(error))
    this.run()
    return errors.find(Boolean)?.message
  }

  assertHas(expected: readonly string[]): void {
    const rows = this.disk.rowsWithValues(VALUE_RANGE)
    assert.deepEqual(
      rows.map((row) => keyText(openRecord(...row)).trim()),
      expected,
    )
  }
}

describe('values that several shards write', () => {
  const ALL = names(100)

  it('are freed, whichever shards have written and deleted them', () => {
    const shards = new Shards(3)
    shards.write(0, ALL.map(put))
    shards.write(1, ALL.filter((_, i) => i % 2 > 0).map(remove))
    shards.wait()
    // The writer may still append to its last file, which therefore keeps its garbage.
    assert.equal(shards.fileBytes, 55 * VALUE_BYTES)
    shards.assertHas(ALL.filter((_, i) => i % 2 === 0))
  })

  for (const [before, after] of [
    [6, 2],
    [2, 5],
    [3, 1],
  ] as const) {
    it(`are freed after a change from ${before} shards to ${after}`, () => {
      const shards = new Shards(before)
      shards.write(before - 1, [...ALL.map(put), ...ALL.map(remove), ...ALL.map(put)])
      shards.wait()
      shards.restart(after)
      shards.write(0, ALL.slice(1).map(remove))
      shards.wait()
      assert.equal(shards.fileBytes, VALUE_BYTES)
      shards.assertHas(ALL.slice(0, 1))
    })
  }

  it('are checked at a start, which finds a file that is cut short or missing', () => {
    const shards = new Shards(2)
    shards.write(0, ALL.map(put))
    shards.write(1, ALL.filter((_, i) => i % 2 > 0).map(remove))
    shards.wait()
    shards.restart(2)
    assert.equal(shards.checkFiles(), undefined)

    // The collector has written the last file, when it moved the live values.
    const files = shards.disk.files(AREA.series)
    const last = Math.max(...files.list())
    files.truncate(last, 1)
    assert.match(shards.checkFiles() ?? '', /has only 1 of its \d+ bytes/)
    shards.restart(2)
    files.remove(last)
    assert.match(shards.checkFiles() ?? '', /is missing/)
  })

  it('stay in files that are mostly live, until the disk is nearly full', () => {
    const shards = new Shards(1)
    shards.write(0, ALL.map(put))
    shards.write(0, ALL.filter((_, i) => i % 5 === 0).map(remove))
    shards.wait()
    assert.equal(shards.fileBytes, 100 * VALUE_BYTES)
    shards.disk.freeBytes = 9 * VALUE_BYTES
    shards.wait()
    assert.equal(shards.fileBytes, 88 * VALUE_BYTES)
  })

  it('wait among very many other rows until much is garbage, and then move in full batches', () => {
    const shards = new Shards(1)
    const smallRows = ALL.flatMap((name) =>
      names(50).map((suffix): StoreOp => {
        const key = keyBytes(`${name}/${suffix}`.padEnd(1000))
        return { type: 'put', key, value: sealRecord(key, new Uint8Array()) }
      }),
    )
    shards.write(0, [...smallRows, ...ALL.map(put), ...ALL.filter((_, i) => i % 2 > 0).map(remove)])
    shards.restart(1)
    for (let i = 0; i < 5; i++) shards.wait()
    assert.equal(shards.fileBytes, 100 * VALUE_BYTES)
    shards.restart(1, { ...LIMITS, moveBytes: 25 * VALUE_BYTES })
    // This deletion claims to free twice the size of all rows. The restart has not delayed the
    // pass.
    shards.write(0, [{ ...remove('v0'), frees: 10e6 }])
    shards.wait()
    assert.equal(shards.fileBytes, 50 * VALUE_BYTES)
    assert.equal(shards.marks.filter((name) => name === 'values.moved').length, 2)
  })

  it('are not read by a scan that omits values, which reports their sizes', () => {
    const shards = new Shards(1)
    shards.write(0, [put('v1000')])
    shards.disk.files(AREA.series).remove(1)
    const pages: (Page | undefined)[] = []
    const limit = { ...DEFAULT_PAGE_LIMIT, omitsValues: true }
    shards.stores[0]?.scan(VALUE_RANGE, limit, (_, page) => pages.push(page))
    shards.run()
    const found = pages[0]?.rows.map((row) => [keyText(openRecord(...row)), rowBytes(row)])
    assert.deepEqual(found, [['v10', 5 + VALUE_BYTES]])
  })
})

describe('a replacement in LevelDB', () => {
  it('never undoes a deletion that races with it', async (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'plasma-replace-'))
    const level = await openLevelStore({ directory, sync: false, sharedRanges: [VALUE_RANGE] })
    t.after(() => level.close().then(() => rmSync(directory, { recursive: true })))
    const [commit, replace] = [
      promisify(level.commit.bind(level)),
      promisify(level.replace.bind(level)),
    ]
    const [expected, value] = [keyBytes('old'), keyBytes('new')]
    for (const key of names(200).map(keyBytes)) {
      await commit([{ type: 'put', key, value: expected }])
      await Promise.all([replace([{ key, expected, value }]), commit([{ type: 'delete', key }])])
      await replace([{ key, expected, value }])
      assert.equal(level.get(key), undefined)
    }
  })

  it('does not wait for a thread that has died with the lock', { timeout: 30_000 }, async () => {
    const code = `const { locks, parentPort } = require('node:worker_threads')
      locks.request('held', () => { parentPort.postMessage(''); for (;;); })`
    const holder = new Worker(code, { eval: true, execArgv: [] })
    await once(holder, 'message')
    const waiting = withLock('held', 'shared', async () => 'granted')
    await holder.terminate()
    assert.equal(await waiting, 'granted')
  })
})

it('reads that wait for the disk block their thread for at most a tenth of the time', () => {
  const blockedMs = (readMs: number): number => {
    const budget = new BlockingBudget()
    let total = 0
    for (let nowMs = 0; nowMs < 1000; nowMs += readMs) {
      if (!budget.allows(nowMs)) continue
      budget.onRead(nowMs, nowMs + readMs)
      total += readMs
    }
    return Math.round(total)
  }
  assert.deepEqual([1 / 64, 1 / 4, 50].map(blockedMs), [1000, 102, 100])
})
