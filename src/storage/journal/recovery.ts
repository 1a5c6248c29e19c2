/**
 * What a node that ended without closing left in its journal. Every batch was synced before the next was begun: damage
 * with a whole batch behind it has hit what was acknowledged; damage at the very end is what a power cut leaves of the last.
 */

import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { type Bytes, equalBytes } from '../../base/bytes.ts'
import { keyName } from '../key-name.ts'
import { gapIn, OTHERS, runOf } from '../keyspace.ts'
import type { LevelStore } from '../level/level-store.ts'
import { findLogDamage, type LogDamage } from '../level/log-check.ts'
import type { StoreOp } from '../store.ts'
import { opsIn, recordAt, recordBytes } from './batch-record.ts'
import { Departures, weightOf } from './departures.ts'
import { type FileName, journalFiles, SIGN_BYTES, SPARE, syncDirectory } from './files.ts'

/** Rows that LevelDB gets at once, about. */
const BATCH_BYTES = 1024 * 1024

/**
 * The first damage in the logs of a store that nobody has open. Where a journal is, it has all that LevelDB's own log has;
 * where none is, that one counts if it was `synced`.
 */
export function findDamage(directory: string, synced = true): LogDamage | undefined {
  if (journalFiles(directory).length === 0) return synced ? findLogDamage(directory) : undefined
  for (const { damage } of readJournal(directory)) if (damage !== undefined) return damage
  return undefined
}

/** LevelDB gets what the journal has, and then there is no journal. */
export async function recoverJournal(directory: string, level: LevelStore): Promise<void> {
  const files = journalFiles(directory)
  if (files.length > 0) {
    await replayJournal(directory, level)
    await level.check(gapIn(OTHERS))
  }
  for (const name of [...files.map((file) => file.name), SPARE]) {
    rmSync(join(directory, name), { force: true })
  }
  syncDirectory(directory)
}

/** LevelDB gets what the journal has up to the first damage, and makes tables of it. */
export async function replayJournal(directory: string, level: LevelStore): Promise<void> {
  const rows = new Departures()
  for (const { file, records, damage } of readJournal(directory)) {
    for (const op of records.flatMap((record) => opsIn(record, file))) {
      const name = keyName(op.key)
      rows.add(runOf(op.key, name), name, op)
    }
    if (damage !== undefined) break
  }
  for (const run of rows.runs()) {
    await write([...rows.take(run).values()], level)
    await level.flush()
  }
}

async function write(ops: readonly StoreOp[], level: LevelStore): Promise<void> {
  let batch: StoreOp[] = []
  let bytes = 0
  for (const op of ops) {
    batch.push(op)
    bytes += weightOf(op)
    if (bytes < BATCH_BYTES) continue
    await level.write(batch, false)
    batch = []
    bytes = 0
  }
  await level.write(batch, false)
}

interface JournalFile {
  readonly file: Bytes
  /** Up to the damage. */
  readonly records: readonly Bytes[]
  readonly damage: LogDamage | undefined
}

function* readJournal(directory: string): Generator<JournalFile> {
  const files = journalFiles(directory)
  for (const [i, file] of files.entries()) yield readFile(directory, file, files[i + 1])
}

function readFile(
  directory: string,
  { name, number, sign }: FileName,
  newer: FileName | undefined,
): JournalFile {
  const file = readFileSync(join(directory, name))
  const records: Bytes[] = []
  let end = 0
  for (let record = recordAt(file, sign, 0); record; record = recordAt(file, sign, end)) {
    records.push(record)
    end += record.length
  }
  const isTorn = equalBytes(file.subarray(end, end + SIGN_BYTES), sign)
  const goesOn = nextRecord(file, sign, end) !== undefined
  // A newer file was begun only after this one was closed, by an empty batch.
  const isClosed = newer?.number === number + 1 && isEmpty(records.at(-1))
  const isWhole = newer === undefined ? !isTorn && !goesOn : isClosed
  const damage = { file: name, at: end, acknowledged: goesOn || newer !== undefined }
  return { file, records, damage: isWhole ? undefined : damage }
}

const isEmpty = (record: Bytes | undefined): boolean => record?.length === recordBytes([])

function nextRecord(file: Buffer, sign: Bytes, from: number): number | undefined {
  for (let at = file.indexOf(sign, from + 1); at !== -1; at = file.indexOf(sign, at + 1)) {
    if (recordAt(file, sign, at) !== undefined) return at
  }
  return undefined
}
