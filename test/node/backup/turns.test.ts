/**
 * Several nodes take scheduled backups, with the real schedule and ledger. The system group and the
 * destinations are models in memory, a second passes with each tick, and a seed decides the faults.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import type { Bytes } from '../../../src/base/bytes.ts'
import { NOOP_LOG, NOOP_METER } from '../../../src/base/ports.ts'
import { failure, success } from '../../../src/core/access/outcome.ts'
import type { BackupDestination } from '../../../src/node/backup/destination.ts'
import { clusterFinding } from '../../../src/node/backup/findings.ts'
import { BackupLedger, CLAIM_MS, type LedgerDeps } from '../../../src/node/backup/ledger.ts'
import { BackupSchedule } from '../../../src/node/backup/schedule.ts'
import { collect } from '../../support/collect.ts'

const INTERVAL_MS = 600_000
const CONTENTS = Uint8Array.of(1, 2, 3)
const NO_QUORUM = failure('unavailable', 'no quorum')

class World {
  nowMs = Date.UTC(2030, 0, 1)
  clusterId = 'c1'
  hasQuorum = true
  /** While it is set, destinations store other bytes than they are given. */
  damages = false
  isReadable = true
  /** While it is set, the majority is lost at the moment at which a backup is stored. */
  losesQuorum = false
  backupSeconds = 20
  keep = 2
  /** The node of each backup that was begun. */
  readonly begun: string[] = []
  readonly nodes = new Map<string, { schedule: BackupSchedule; ledger: BackupLedger }>()
  readonly #rows = new Map<string, { key: string; value: Bytes; revision: number }>()
  #nextSecond = Promise.withResolvers<void>()

  readonly #records: LedgerDeps['records'] = {
    read: async () => success(this.#rows),
    changeUncached: async (_, plan) => {
      const planned = this.hasQuorum ? plan(this.#rows) : NO_QUORUM
      if (!planned.ok) return planned
      for (const { key, value } of planned.value.rows)
        if (value) this.#rows.set(key, { key, value, revision: 1 })
      return success({ value: planned.value.value, revision: 1 })
    },
  }

  /** Starts a node, or starts it again after a crash. Its old self stands still for good. */
  start(node: string, files: Map<string, Bytes>): void {
    const nowMs = () => this.nowMs
    const ledger = this.ledgerOf(node)
    const isAlive = () => this.nodes.get(node)?.ledger === ledger
    const world = this
    const schedule = new BackupSchedule({
      ...{ node, ledger, nowMs, log: NOOP_LOG, meter: NOOP_METER },
      destination: this.#destinationOf(files),
      intervalMs: INTERVAL_MS,
      keep: this.keep,
      prefix: () => `demo_${this.clusterId}_`,
      async *take() {
        world.begun.push(node)
        for (let left = world.backupSeconds; left > 0; left--) {
          await world.#nextSecond.promise
          if (!isAlive()) await new Promise(() => {})
          yield { bytes: CONTENTS }
        }
      },
    })
    this.nodes.set(node, { schedule, ledger })
  }

  ledgerOf(node: string): BackupLedger {
    const deps = {
      records: this.#records,
      clusterId: () => this.clusterId,
      nowMs: () => this.nowMs,
    }
    return new BackupLedger({ node, ...deps })
  }

  async pass(ms: number, check = (): void => {}): Promise<void> {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs; check()) {
      this.nowMs += 1000
      const second = this.#nextSecond
      this.#nextSecond = Promise.withResolvers()
      second.resolve()
      for (const { schedule } of this.nodes.values()) void schedule.tick()
      await new Promise(setImmediate)
    }
  }

  /** Returns the cause of the finding that a node without a destination makes. */
  async cause(): Promise<string | undefined> {
    const ledger = this.ledgerOf('observer')
    await ledger.refresh()
    return ledger.record && clusterFinding(ledger.record, this.clusterId, this.nowMs).cause
  }

  #destinationOf(files: Map<string, Bytes>): BackupDestination {
    return {
      locate: (name) => name,
      list: async () => [...files.keys()],
      prepare: async () => false,
      remove: async (name) => void files.delete(name),
      read: (name) => {
        assert.ok(this.isReadable)
        return ReadableStream.from([files.get(name) ?? assert.fail(`no ${name}`)])
      },
      save: async (name, take, onStored) => {
        await collect(take())
        onStored(CONTENTS)
        if (this.losesQuorum) this.hasQuorum = false
        files.set(name, this.damages ? Uint8Array.of(0) : CONTENTS)
        return { manifest: { defects: [] }, bytes: CONTENTS.length }
      },
    }
  }
}

const NODES = ['n1', 'n2', 'n3']

test('nodes that share a destination take one backup per interval between them', async () => {
  const [world, files] = [new World(), new Map()]
  for (const node of NODES) world.start(node, files)
  await world.pass(5 * INTERVAL_MS)
  assert.deepEqual([world.begun.length, files.size, await world.cause()], [5, 2, 'backup'])
})

test('each destination gets its turn, even if a backup takes longer than the interval', async () => {
  const world = new World()
  world.backupSeconds = INTERVAL_MS / 1000 + 100
  for (const node of NODES) world.start(node, new Map())
  await world.pass(7 * INTERVAL_MS)
  assert.deepEqual(new Set(world.begun), new Set(NODES))
  assert.ok(world.begun.length <= 6, `${world.begun} have run at the same time`)
})

test('another node takes over from one that dies during its backup', async () => {
  const [world, files] = [new World(), new Map()]
  for (const node of NODES) world.start(node, files)
  await world.pass(35_000)
  world.nodes.delete(world.begun[0] ?? '')
  await world.pass(CLAIM_MS + 40_000)
  assert.deepEqual([world.begun.length, files.size], [2, 1])
})

test('a backup that could not be read back does not count, also for another node', async () => {
  const [world, files] = [new World(), new Map()]
  world.start('n1', files)
  world.isReadable = false
  await world.pass(55_000)
  assert.equal(files.size, 1)
  world.nodes.delete('n1')
  world.isReadable = true
  world.start('n2', files)
  await world.pass(60_000)
  assert.deepEqual([world.begun, files.size], [['n1', 'n2'], 1])
})

test('the last backup before the loss of the majority outlasts a restart, and so does the one before it', async () => {
  const [world, files] = [new World(), new Map()]
  world.keep = 1
  world.start('n1', files)
  await world.pass(60_000)
  world.losesQuorum = true
  await world.pass(INTERVAL_MS)
  const names = [...files.keys()]
  assert.equal(names.length, 2)
  world.damages = true
  world.start('n1', files)
  await world.pass(INTERVAL_MS)
  assert.deepEqual([...files.keys()], names)
})

test('a destination that cannot be read does not fill up, and its files never count', async () => {
  const [world, files] = [new World(), new Map()]
  world.isReadable = false
  world.start('n1', files)
  await world.pass(10 * INTERVAL_MS)
  assert.ok(world.begun.length > 100 && files.size <= 2, `${files.size} files`)
  assert.equal(await world.cause(), 'backup-old')
  assert.notEqual(world.nodes.get('n1')?.schedule.state?.failure, undefined)
  world.isReadable = true
  await world.pass(120_000)
  assert.equal(world.nodes.get('n1')?.schedule.state?.failure, undefined)
})

test('a clock that was far ahead neither hides the end of backups, nor displaces later ones', async () => {
  const [world, files] = [new World(), new Map()]
  world.keep = 3
  world.start('n1', files)
  await world.pass(3 * INTERVAL_MS)
  world.nowMs -= 1000 * INTERVAL_MS
  assert.equal(await world.cause(), 'backup-old')
  await world.pass(4 * INTERVAL_MS)
  const present = [...files.keys()].filter((name) => name.includes('_2029'))
  assert.deepEqual([present.length, await world.cause()], [3, 'backup'])
})

test('every node notices that backups have stopped, also after a restore', async () => {
  const world = new World()
  assert.equal(await world.cause(), undefined)
  world.start('n1', new Map())
  await world.pass(INTERVAL_MS)
  world.nodes.delete('n1')
  assert.equal(await world.cause(), 'backup')
  world.clusterId = 'c2'
  assert.equal(await world.cause(), 'backup-old')
  world.damages = true
  world.start('n2', new Map())
  await world.pass(60_000)
  assert.equal(await world.cause(), 'backup-old')
  world.damages = false
  await world.pass(90_000)
  assert.equal(await world.cause(), 'backup')
  world.nodes.delete('n2')
  await world.pass(2 * INTERVAL_MS + 60_000)
  assert.equal(await world.cause(), 'backup-old')
})

test('no faults cost a destination its last good backup, and backups resume after them', async () => {
  const step = fc.record({
    seconds: fc.integer({ min: 1, max: 900 }),
    hasQuorum: fc.boolean(),
    losesQuorum: fc.boolean(),
    damages: fc.boolean(),
    isReadable: fc.boolean(),
    backupSeconds: fc.integer({ min: 1, max: 200 }),
    restarted: fc.subarray(NODES),
  })
  const property = fc.asyncProperty(
    fc.array(step, { minLength: 3, maxLength: 6 }),
    async (steps) => {
      const [world, files] = [new World(), new Map<string, Bytes>()]
      const good = () => [...files].filter(([, bytes]) => bytes === CONTENTS).map(([name]) => name)
      const hasGood = () => assert.notDeepEqual(good(), [])
      world.keep = 1
      for (const node of NODES) world.start(node, files)
      await world.pass(60_000)
      for (const { seconds, restarted, ...faults } of steps) {
        Object.assign(world, faults)
        for (const node of restarted) world.start(node, files)
        await world.pass(1000 * seconds, hasGood)
      }
      Object.assign(world, {
        hasQuorum: true,
        losesQuorum: false,
        damages: false,
        isReadable: true,
      })
      const before = good()
      await world.pass(2 * INTERVAL_MS, hasGood)
      assert.ok(good().every((name) => !before.includes(name)))
      assert.deepEqual([files.size, await world.cause()], [1, 'backup'])
    },
  )
  await fc.assert(property, { numRuns: 60 })
})
