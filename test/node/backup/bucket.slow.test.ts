/**
 * Scheduled backups to a real S3-compatible server, with encryption, and with uploads that fail at
 * any point.
 */

// @covers src/node/backup

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { it, type TestContext } from 'node:test'
import { MetricsRegistry } from '../../../src/base/metrics-registry.ts'
import { NOOP_LOG } from '../../../src/base/ports.ts'
import { defectOf } from '../../../src/formats/backup/defects.ts'
import type { BackupRecord } from '../../../src/formats/backup/records.ts'
import { writeBackup } from '../../../src/formats/backup/writer.ts'
import { randomFreePorts } from '../../../src/local/ports.ts'
import { ObjectStore } from '../../../src/node/backup/bucket.ts'
import { BucketDestination } from '../../../src/node/backup/bucket-destination.ts'
import { generateKeyPair } from '../../../src/node/backup/encryption.ts'
import { readBackupFile } from '../../../src/node/backup/file.ts'
import { BackupSchedule } from '../../../src/node/backup/schedule.ts'
import { accessKeyIn, NEEDS_MINIO, startMinio } from '../../support/minio.ts'
import { SOLE_NODE } from './sole-node.ts'

const MIB = 1024 * 1024
const HOUR_MS = 3_600_000
const VALUE = randomBytes(MIB)

/** Yields a backup of three parts. `midway` runs after the first part has been uploaded. */
async function* records(
  midway: () => unknown,
  defects: BackupRecord[],
): AsyncGenerator<BackupRecord> {
  yield {
    type: 'header',
    clusterId: 'c1',
    clusterName: 'demo',
    node: 'n1',
    plasmaVersion: '0',
    settings: [],
    createdMs: 0,
  }
  yield { type: 'group', name: 'chainfire', revision: 20 }
  for (let i = 1; i <= 14; i++) {
    if (i === 9) await midway()
    yield {
      type: 'pairs',
      pairs: [
        {
          key: Uint8Array.of(i),
          value: VALUE,
          createRevision: i,
          modRevision: i,
          version: 1,
          lease: 0n,
        },
      ],
    }
  }
  yield { type: 'group', name: 'system', revision: 1 }
  yield* defects
}

async function setUp(t: TestContext, recipients: readonly string[]) {
  const directory = mkdtempSync(join(tmpdir(), 'plasma-s3-'))
  const address = `127.0.0.1:${await randomFreePorts(1)}`
  const start = () => startMinio(join(directory, 'minio'), address)
  const minio = { server: await start(), start }
  t.after(async () => {
    await minio.server.stop('SIGKILL')
    rmSync(directory, { recursive: true })
  })
  const s3 = {
    url: 's3://backups/prod',
    endpoint: `http://${address}`,
    partBytes: 5 * MIB,
    ...accessKeyIn(directory),
  }
  const destination = new BucketDestination(s3, recipients, directory)
  let nowMs = Date.UTC(2030, 0, 1)
  /**
   * Starts a schedule as a node would, and lets it take the next hour's backup. Returns the
   * failures that it has counted.
   */
  const backUp = async (midway = (): unknown => 0, defects: BackupRecord[] = []) => {
    const meter = new MetricsRegistry()
    const schedule = new BackupSchedule({
      destination,
      intervalMs: HOUR_MS,
      keep: 1,
      node: 'n1',
      ledger: SOLE_NODE,
      prefix: () => 'demo_c1_',
      nowMs: () => nowMs,
      log: NOOP_LOG,
      meter,
      async *take() {
        for await (const bytes of writeBackup(records(midway, defects))) yield { bytes }
      },
    })
    nowMs += HOUR_MS
    await schedule.tick()
    return meter.snapshot().counters[0]?.[1]
  }
  const hours = async () =>
    (await destination.list()).map((name) => name.replace(/.*T0|0000Z.backup/g, ''))
  return { directory, minio, s3, destination, backUp, hours }
}

for (const isEncrypted of [false, true]) {
  it(
    `only a whole ${isEncrypted ? 'encrypted ' : ''}backup appears, and replaces an older one`,
    NEEDS_MINIO,
    async (t) => {
      const { minio, backUp, hours } = await setUp(
        t,
        isEncrypted ? [(await generateKeyPair()).recipient] : [],
      )
      assert.deepEqual([await backUp(), await backUp(), await hours()], [0, 0, ['2']])
      assert.deepEqual(
        [await backUp(() => assert.fail('the source fails')), await hours()],
        [1, ['2']],
      )

      // The node crashes during an upload, and reports that after its start.
      await new Promise((crashed) => backUp(() => new Promise(crashed)))
      assert.deepEqual([await hours(), await backUp(), await hours()], [['2'], 1, ['5']])

      const defect = { type: 'defect', ...defectOf('system', 'stale', '') } as const
      assert.deepEqual(
        [await backUp(undefined, [defect]), await hours()],
        [1, ['5', '6.incomplete']],
      )

      assert.equal(await backUp(() => minio.server.stop('SIGKILL')), 1)
      minio.server = await minio.start()
      assert.deepEqual(await hours(), ['5', '6.incomplete'])
    },
  )
}

it('an encrypted backup can be read only whole, and with its key', NEEDS_MINIO, async (t) => {
  const [key, other] = [await generateKeyPair(), await generateKeyPair()]
  const { directory, s3, destination, backUp } = await setUp(t, [key.recipient])
  await backUp()
  const url = destination.locate(`${await destination.list()}`)
  const read = (path: string, keyFile?: string) =>
    readBackupFile(path, undefined, undefined, { s3, keyFile })
  assert.ok((await read(url, key.identity)).bytes > 14 * MIB)
  await assert.rejects(read(url), /is encrypted; .* --identity/)
  await assert.rejects(read(url, other.identity), /encrypted for another key/)
  await assert.rejects(read(url, key.recipient), /--identity must name a file/)
  await assert.rejects(read(`${url}x`), /plasma backup list/)

  const stored = await buffer(new ObjectStore(s3).read(url))
  assert.ok(!stored.includes(VALUE.subarray(0, 32)))
  writeFileSync(join(directory, 'cut'), stored.subarray(0, 5 * MIB))
  await assert.rejects(read(join(directory, 'cut'), key.identity), /it is damaged/)
})
