/** Saving backups to files, once and on a schedule. */

import assert from 'node:assert/strict'
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import type { Bytes } from '../../../src/base/bytes.ts'
import { MetricsRegistry } from '../../../src/base/metrics-registry.ts'
import { NOOP_LOG } from '../../../src/base/ports.ts'
import { defectOf } from '../../../src/formats/backup/defects.ts'
import type { BackupRecord } from '../../../src/formats/backup/records.ts'
import { writeBackup } from '../../../src/formats/backup/writer.ts'
import { directoryDestination } from '../../../src/node/backup/directory-destination.ts'
import { encrypting, generateKeyPair } from '../../../src/node/backup/encryption.ts'
import { readBackupFile, saveBackupFile } from '../../../src/node/backup/file.ts'
import { BackupSchedule, type ScheduleOptions } from '../../../src/node/backup/schedule.ts'
import { SOLE_NODE } from './sole-node.ts'

const HOUR_MS = 3_600_000
const HEADER = {
  clusterId: 'c1',
  clusterName: 'demo',
  node: 'n1',
  plasmaVersion: '0',
  settings: [],
}

const backup = (...defects: readonly BackupRecord[]) =>
  writeBackup([
    { type: 'header', ...HEADER, createdMs: 0 },
    { type: 'group', name: 'chainfire', revision: 7 },
    { type: 'group', name: 'system', revision: 1 },
    ...defects,
  ])

/** Calls `change` for each piece. */
async function* changed(change: (piece: Bytes) => Bytes): AsyncGenerator<Bytes> {
  for await (const piece of backup()) yield change(piece)
}
const withoutHash = () => changed((piece) => (piece.length === 32 ? piece.subarray(32) : piece))

function tempDirectory(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'plasma-backup-'))
  t.after(() => rmSync(directory, { recursive: true }))
  return directory
}

test('a file is private, and appears only if it is intact', async (t) => {
  const directory = tempDirectory(t)
  const path = join(directory, 'a')
  await assert.rejects(saveBackupFile(path, withoutHash(), { overwrite: false }), /is truncated/)
  assert.deepEqual(readdirSync(directory), [])
  const summary = await saveBackupFile(path, backup(), { overwrite: false })
  assert.deepEqual(await readBackupFile(path), summary)
  assert.equal(statSync(path).mode & 0o777, 0o600)
  assert.deepEqual(readdirSync(directory), ['a'])
  await assert.rejects(readBackupFile(directory), /cannot read .*: it is a directory/)
})

test('a file is replaced only on request and by a good backup', async (t) => {
  const directory = tempDirectory(t)
  const path = join(directory, 'a')
  const racing = changed((piece) => {
    writeFileSync(path, 'mine')
    return piece
  })
  await assert.rejects(saveBackupFile(path, racing, { overwrite: false }), /exists.*--force/)
  await assert.rejects(saveBackupFile(path, withoutHash(), { overwrite: true }))
  assert.deepEqual([readdirSync(directory), readFileSync(path, 'utf8')], [['a'], 'mine'])
  await saveBackupFile(path, backup(), { overwrite: true })
  await readBackupFile(path)
  symlinkSync(path, `${path}.link`)
  const toLink = saveBackupFile(`${path}.link`, backup(), { overwrite: true })
  await assert.rejects(toLink, /not a regular file/)
})

function scheduleIn(
  directory: string,
  { reservedBytes = 0, ...overrides }: Partial<ScheduleOptions> & { reservedBytes?: number } = {},
) {
  const state = { nowMs: Date.UTC(2030, 0, 1), source: backup }
  const meter = new MetricsRegistry()
  const create = () =>
    new BackupSchedule({
      destination: directoryDestination({
        directory,
        recipients: [],
        data: tmpdir(),
        reservedBytes: () => reservedBytes,
      }),
      intervalMs: HOUR_MS,
      keep: 2,
      node: 'n1',
      ledger: SOLE_NODE,
      prefix: () => 'demo_c1_',
      async *take() {
        for await (const bytes of state.source()) yield { bytes }
      },
      nowMs: () => state.nowMs,
      log: NOOP_LOG,
      meter,
      ...overrides,
    })
  let schedule = create()
  return {
    state,
    undeleted: () => schedule.state?.undeleted,
    restart: () => {
      schedule = create()
    },
    /** Returns the age and the number of failures. */
    async tickAfter(ms: number) {
      state.nowMs += ms
      await schedule.tick()
      return [(schedule.state?.ageMs ?? 0) / 1000, meter.snapshot().counters[0]?.[1]]
    },
  }
}

const named = (time: string): string => `demo_c1_n1_20300101T${time}Z.backup`

test('the schedule and its age survive a restart', async (t) => {
  const directory = join(tempDirectory(t), 'new')
  const { tickAfter, restart } = scheduleIn(directory)
  assert.deepEqual(await tickAfter(0), [Number.POSITIVE_INFINITY, 0])
  assert.deepEqual(await tickAfter(60_000), [0, 0])
  restart()
  assert.deepEqual(await tickAfter(HOUR_MS - 1000), [3599, 0])
  assert.deepEqual(await tickAfter(1000), [0, 0])
  assert.deepEqual(readdirSync(directory), [named('000100'), named('010100')])
})

test('a backup that the storage accepts but drops is a failure, and deletes no older one', async (t) => {
  const directory = tempDirectory(t)
  const inDirectory = (directory: string) =>
    directoryDestination({ directory, recipients: [], data: tmpdir(), reservedBytes: () => 0 })
  const destination = inDirectory(directory)
  const { tickAfter } = scheduleIn(directory, { destination, keep: 1 })
  for (const ms of [0, 60_000]) await tickAfter(ms)
  destination.save = inDirectory(tempDirectory(t)).save
  assert.deepEqual(await tickAfter(HOUR_MS), [3600, 1])
  assert.deepEqual(readdirSync(directory), [named('000100')])
})

test('a backup that the storage has changed is removed, and deletes no older one', async (t) => {
  const directory = tempDirectory(t)
  const options = { directory, recipients: [], data: tmpdir(), reservedBytes: () => 0 }
  const destination = directoryDestination(options)
  const { tickAfter } = scheduleIn(directory, { destination, keep: 1 })
  for (const ms of [0, 60_000]) await tickAfter(ms)
  destination.save = async (name, take, onStored) => {
    const summary = await directoryDestination(options).save(name, take, onStored)
    writeFileSync(join(directory, name), readFileSync(join(directory, name)).reverse())
    return summary
  }
  assert.deepEqual(await tickAfter(HOUR_MS), [3600, 1])
  assert.deepEqual(readdirSync(directory), [named('000100')])
})

test('a file that cannot be deleted is reported, and the others are deleted', async (t) => {
  const directory = tempDirectory(t)
  mkdirSync(join(directory, named('000001')))
  writeFileSync(join(directory, named('000002')), '')
  const { tickAfter, undeleted } = scheduleIn(directory, { keep: 1 })
  assert.deepEqual(await tickAfter(2 * HOUR_MS), [0, 0])
  assert.deepEqual(readdirSync(directory), [named('000001'), named('020000')])
  assert.deepEqual(undeleted(), [named('000001')])
})

test('with a key, a backup that is not encrypted is refused', async (t) => {
  const path = join(tempDirectory(t), 'a')
  await saveBackupFile(path, backup(), { overwrite: false })
  const access = { keyFile: (await generateKeyPair()).identity }
  await assert.rejects(readBackupFile(path, undefined, undefined, access), /is not encrypted/)
})

test('an encrypted backup fails if a write has failed while the source was idle', {
  timeout: 30_000,
}, async () => {
  const { recipient } = await generateKeyPair()
  const failed = Promise.withResolvers<void>()
  const write = async () => {
    setImmediate(failed.resolve)
    throw new Error('the disk is full')
  }
  await assert.rejects(
    encrypting([recipient], write, () => failed.promise),
    /the disk is full/,
  )
})

test('retention deletes only the files of its cluster, and only after a good backup', async (t) => {
  const directory = tempDirectory(t)
  const others = [
    'demo_c0_n1_20200101T000000Z.backup',
    `${named('000001')}.gz`,
    'demo_c1_n1_notes.part',
  ]
  const own = [
    'demo_c1_n2_20200101T000000Z.backup',
    'demo_c1_n2_20200101T000000Z.backup.0a1b.part',
    named('000001'),
    named('000002'),
    named('000003'),
  ]
  for (const name of [...others, ...own, `${named('000004')}.0a1b.part`])
    writeFileSync(join(directory, name), '')
  const { state, tickAfter } = scheduleIn(directory)
  state.source = withoutHash
  assert.deepEqual(await tickAfter(2 * HOUR_MS), [7197, 1])
  assert.deepEqual(readdirSync(directory), [...others, ...own].sort())
  state.source = backup
  assert.deepEqual(await tickAfter(29_000), [7226, 1])
  assert.deepEqual(await tickAfter(1000), [0, 1])
  assert.deepEqual(readdirSync(directory), [...others, named('000003'), named('020030')].sort())
})

test('an incomplete backup is a failure, replaces no good one, and two are kept', async (t) => {
  const directory = tempDirectory(t)
  const { state, tickAfter, restart } = scheduleIn(directory, { keep: 1 })
  await tickAfter(HOUR_MS)
  state.source = () => backup({ type: 'defect', ...defectOf('system', 'stale', '') })
  assert.deepEqual(await tickAfter(HOUR_MS), [3600, 1])
  assert.deepEqual(await tickAfter(60_000), [3660, 1])
  assert.deepEqual(await tickAfter(240_000), [3900, 2])
  restart()
  assert.deepEqual(await tickAfter(300_000), [4200, 3])
  const incomplete = ['020000', '021000'].map((time) => `${named(time)}.incomplete`)
  assert.deepEqual(readdirSync(directory), [named('010000'), ...incomplete])
  state.source = backup
  await tickAfter(300_000)
  assert.deepEqual(readdirSync(directory), [named('021500')])
})

test('after the clock is set back, backups continue and the new one is kept', async (t) => {
  const directory = tempDirectory(t)
  const { tickAfter } = scheduleIn(directory, { keep: 1 })
  await tickAfter(9 * HOUR_MS)
  await tickAfter(-8 * HOUR_MS)
  assert.deepEqual(readdirSync(directory), [named('010000')])
})

test("a scheduled backup does not fill the node's disk", async (t) => {
  const directory = tempDirectory(t)
  const { tickAfter } = scheduleIn(directory, { reservedBytes: Number.MAX_SAFE_INTEGER })
  assert.deepEqual(await tickAfter(HOUR_MS), [Number.POSITIVE_INFINITY, 1])
  assert.deepEqual(readdirSync(directory), [])
})
