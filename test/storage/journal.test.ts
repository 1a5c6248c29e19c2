/** The journal before LevelDB: what it has acknowledged is there after its process was killed, or the machine. */

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import {
  cpSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, it } from 'node:test'
import { groupId } from '../../src/base/ids.ts'
import { namespaceId } from '../../src/core/region/types.ts'
import { EventualKeys } from '../../src/storage/eventual-rows.ts'
import { JournaledStore } from '../../src/storage/journal/journaled-store.ts'
import { findDamage, recoverJournal } from '../../src/storage/journal/recovery.ts'
import { GroupKeys, nodeKey } from '../../src/storage/keyspace.ts'
import { openLevelStore } from '../../src/storage/level/level-store.ts'
import type { Store } from '../../src/storage/store.ts'
import { commit, scan } from '../contracts/store.ts'
import { expected, range } from './support/journal-writer.ts'

const WRITER = join(import.meta.dirname, 'support/journal-writer.ts')

describe('a store with a journal', () => {
  let directory: string
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'plasma-journal-'))
  })
  afterEach(() => rmSync(directory, { recursive: true }))

  const files = (end: string): string[] =>
    readdirSync(directory)
      .filter((name) => name.endsWith(end))
      .sort()
      .map((name) => join(directory, name))

  /** Exactly so many batches, one after the other, and no more. */
  const write = (batches: number, segmentBytes: number) =>
    writeAndKill(Number.POSITIVE_INFINITY, segmentBytes, batches)

  /** Writes until so many batches have landed, and is killed: the last it said. */
  async function writeAndKill(batches: number, segmentBytes: number, last = 0): Promise<number> {
    const args = [WRITER, directory, String(segmentBytes), String(last)]
    const writer = spawn(process.execPath, args, {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    const ended = new Promise((resolve) => writer.once('close', resolve))
    let said = ''
    writer.stdout.on('data', (text) => {
      said += text
      if (Number(said.slice(0, -1).split('\n').at(-1)) >= batches) writer.kill('SIGKILL')
    })
    await ended
    return Number(said.slice(0, said.lastIndexOf('\n')).split('\n').at(-1))
  }

  /** What a start finds: exactly what some number of batches leave, and that number. */
  async function recovered(): Promise<number> {
    const level = await openLevelStore({ directory, sync: true })
    await recoverJournal(directory, level)
    const { rows } = await scan(level, range)
    await level.close()
    const found = new Map(rows.map(([key, value]) => [key.join(), value[0] as number]))
    // Each batch writes one row of the log under its own number.
    const last = Math.max(
      0,
      ...rows
        .filter(([key]) => key.length > 11)
        .map(([key]) => (key.at(-1) as number) + 256 * (key.at(-2) as number)),
    )
    assert.deepEqual(found, expected(last))
    assert.deepEqual(files('.journal'), [])
    return last
  }

  for (const [name, segmentBytes] of [
    ['one file', 1e9],
    ['many small files', 20_000],
  ] as const) {
    it(`has what had landed when it was killed: ${name}`, async () => {
      const landed = await writeAndKill(1500, segmentBytes)
      // Some of what it was writing may be there.
      assert.notEqual(findDamage(directory)?.acknowledged, true)
      assert.ok((await recovered()) >= landed)
    })

    it(`needs nothing that LevelDB had not synced: ${name}`, async () => {
      const landed = await writeAndKill(1500, segmentBytes)
      for (const log of files('.log')) truncateSync(log)
      assert.ok((await recovered()) >= landed)
    })
  }

  it('writes once what a log and a row that stays both end in, and has both again', async () => {
    const keys = new GroupKeys(groupId('g'))
    const running = join(directory, 'running')
    const store = new JournaledStore(
      await openLevelStore({ directory: running, sync: true }),
      running,
      100_000,
    )
    const commands = Array.from({ length: 25 }, () => randomBytes(10_000))
    const rowOf = (key: Uint8Array, head: number, command: Buffer) =>
      ({ type: 'put', key, value: Buffer.concat([randomBytes(head), command]) }) as const
    const written: ReturnType<typeof rowOf>[] = []
    for (const [n, command] of commands.entries()) {
      const applied = Buffer.from(commands[n - 1] ?? [])
      // Nearly the same is not the same.
      if (n === 5) applied.writeUInt8(applied.readUInt8(5000) ^ 1, 5000)
      const ops = [rowOf(keys.revision(n, 0), 10 * n, applied), rowOf(keys.entry(n), 42, command)]
      await commit(store, ops)
      written.push(...ops)
    }
    const hasAll = (from: Store): boolean =>
      written.every(({ key, value }) => value.equals(from.get(key) ?? Buffer.alloc(0)))
    const hadAll = hasAll(store)
    // The journal alone, as a power cut may leave it.
    for (const name of readdirSync(running).filter((it) => it.endsWith('.journal'))) {
      cpSync(join(running, name), join(directory, name))
    }
    await store.close()
    assert.ok(hadAll)
    assert.equal(files('.journal').length, 3, 'written twice it would fill five')
    const level = await openLevelStore({ directory, sync: true })
    await recoverJournal(directory, level)
    assert.ok(hasAll(level))
    await level.close()
  })

  /** Changes a byte of a file. */
  function damage(file: string, at: number): void {
    const bytes = readFileSync(file)
    bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at)
    writeFileSync(file, bytes)
  }

  /** In the last batch: behind it are zeros. */
  const endOf = (file: string): number => readFileSync(file).findLastIndex((byte) => byte !== 0)

  it('names a damaged batch with a whole one behind it, wherever it is hit', async () => {
    await write(300, 1e9)
    const [file = ''] = files('.journal')
    // The sign, the length, the checksum and the operations of the first, and the middle of one far behind.
    for (const at of [0, 9, 13, 40, endOf(file) >> 1]) {
      damage(file, at)
      const found = findDamage(directory)
      assert.ok(found?.acknowledged, `byte ${at}`)
      assert.ok(file.endsWith(found.file) && found.at <= at)
      damage(file, at)
    }
    assert.equal(findDamage(directory), undefined)
  })

  it('may have a torn last batch in its last file, and nowhere else', async () => {
    await write(300, 120_000)
    const [first = '', ...others] = files('.journal')
    assert.equal(others.length, 2)
    const last = others.at(-1) ?? first
    damage(last, endOf(last))
    assert.equal(findDamage(directory)?.acknowledged, false)
    damage(last, endOf(last))
    for (const file of [first, others[0] as string]) {
      // The sign of the empty batch that closes a file, and the batch before it.
      for (const back of [0, 4, 8, 15]) {
        damage(file, endOf(file) - back)
        assert.equal(findDamage(directory)?.acknowledged, true, `${back} before the end`)
        damage(file, endOf(file) - back)
      }
    }
    rmSync(others[0] as string)
    assert.equal(findDamage(directory)?.acknowledged, true)
  })

  it('keeps its journal if LevelDB does not take what is in it', async () => {
    const level = await openLevelStore({ directory, sync: true })
    const store = new JournaledStore(level, directory)
    await commit(store, [{ type: 'put', key: Uint8Array.of(1), value: Uint8Array.of(2) }])
    level.write = () => Promise.reject(new Error('no space'))
    await assert.rejects(store.close(), /no space/)
    const again = await openLevelStore({ directory, sync: true })
    await recoverJournal(directory, again)
    assert.equal(again.get(Uint8Array.of(1))?.[0], 2)
    await again.close()
  })

  it('gives what grows tables of its own, which LevelDB leaves alone', async () => {
    const chainfire = new GroupKeys(groupId('chainfire'))
    const system = new GroupKeys(groupId('system'))
    const value = randomBytes(2 ** 17)
    const rows = new EventualKeys(namespaceId(1))
    /** Other rows before and behind the revisions, among them some that outlive the journal's file. */
    const write = async (store: Store, from: number, to: number): Promise<void> => {
      for (let revision = from; revision < to; revision++) {
        const few = value.subarray(0, 10)
        await commit(store, [
          { type: 'put', key: nodeKey('pins'), value: few },
          { type: 'put', key: chainfire.revision(revision, 0), value },
          { type: 'put', key: chainfire.entry(revision), value: few },
          { type: 'put', key: system.lease(BigInt(revision)), value: few },
          { type: 'put', key: system.revision(revision, 0), value: few },
          { type: 'put', key: rows.row(few.subarray(revision % 10)), value: few },
        ])
      }
    }
    const first = await openLevelStore({ directory, sync: true })
    const store = new JournaledStore(first, directory, 2 ** 20)
    await write(store, 1, 40)
    await new Promise<void>((done) => store.compact(range, () => done()))
    await write(store, 40, 60)
    // As after a kill: the journal stays.
    await first.close()
    const level = await openLevelStore({ directory, sync: true })
    await recoverJournal(directory, level)
    const again = new JournaledStore(level, directory, 2 ** 20)
    await write(again, 60, 160)
    await again.close()
    const told = readFileSync(join(directory, 'LOG'), 'utf8')
    assert.match(told, /Level-0 table/)
    const compacted = [...told.matchAll(/Compacted .* => (\d+) bytes/g)].map(([, it]) => Number(it))
    // Of the other rows it may, which are a few thousand bytes, and once what journal and LevelDB both had.
    assert.ok(compacted.filter((bytes) => bytes > value.length).length <= 1, told)
  })

  it('loses no row whose key is another one and a zero', async () => {
    const level = await openLevelStore({ directory, sync: true })
    const store = new JournaledStore(level, directory, 2 ** 18)
    const keys = new EventualKeys(namespaceId(1))
    const [name, longer] = [Uint8Array.of(1), Uint8Array.of(1, 0)].map((key) => keys.row(key)) as [
      Uint8Array,
      Uint8Array,
    ]
    await commit(store, [{ type: 'put', key: longer, value: Uint8Array.of(7) }])
    const value = randomBytes(2 ** 16)
    for (let i = 0; i < 100; i++) await commit(store, [{ type: 'put', key: name, value }])
    assert.equal(store.get(longer)?.[0], 7)
    await store.close()
    const again = await openLevelStore({ directory, sync: true })
    assert.equal(again.get(longer)?.[0], 7)
    await again.close()
  })

  it('tells writers what LevelDB could not take', async () => {
    const level = await openLevelStore({ directory, sync: true })
    const store = new JournaledStore(level, directory)
    const write = level.write.bind(level)
    level.write = () => Promise.reject(new Error('no space'))
    const value = new Uint8Array(5 * 2 ** 20)
    await commit(store, [{ type: 'put', key: Uint8Array.of(1), value }])
    assert.deepEqual(store.get(Uint8Array.of(1)), value)
    const writeOn = async (): Promise<never> => {
      for (;;) await commit(store, [])
    }
    await assert.rejects(writeOn, /no space/)
    level.write = write
    await assert.rejects(store.close(), /no space/)
  })
})
