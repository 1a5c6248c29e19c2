/** The Raft log and hard state on disk: recovery, and the effects of `core/raft` that use the disk. */

import { must } from '../../base/assert.ts'
import type { GroupId } from '../../base/ids.ts'
import type { RaftMachine } from '../../core/raft/machine.ts'
import type { HardState, RaftEffect, SnapshotMeta } from '../../core/raft/types.ts'
import { GroupKeys } from '../../storage/keyspace.ts'
import {
  type LogRows,
  RaftLogReader,
  readBase,
  readEntries,
  readHardState,
} from '../../storage/raft-log.ts'
import { CorruptRecord } from '../../storage/record.ts'
import { type Disk, scanRange } from './io.ts'
import { installSnapshot, interruptedInstall } from './snapshot-install.ts'
import type { InstallPlan } from './state-machine.ts'

export type EffectOf<T extends RaftEffect['type']> = Extract<RaftEffect, { readonly type: T }>

/** High enough that only the byte limit ends a page of the log. */
const MAX_FETCH_ROWS = 10_000

export interface RecoveredRaft {
  readonly hardState: HardState
  readonly base: SnapshotMeta
  readonly log: RaftLogReader
}

/**
 * Completes a snapshot installation that a crash interrupted, and then reads the Raft state. Load
 * the state machine only after `onRecovered`. The log's base must exist on disk.
 *
 * @param planInstall Called only if an installation was interrupted.
 */
export function recoverRaft(
  disk: Disk,
  group: GroupId,
  planInstall: () => InstallPlan,
  onRecovered: (recovered: RecoveredRaft) => void,
): void {
  const keys = new GroupKeys(group)
  const readLog = (): void => {
    const base = readBase(keys, must(disk.read(keys.logBase()), `${group} has a log base`))
    const record = disk.read(keys.hardState())
    const hardState = record ? readHardState(keys, record) : { term: 0, vote: undefined, commit: 0 }
    const log = new RaftLogReader(keys, base)
    scanRange(
      disk,
      keys.section('l'),
      (rows) => log.add(rows),
      () => onRecovered({ hardState, base, log }),
    )
  }
  const snapshot = interruptedInstall(disk, keys)
  if (snapshot === undefined) readLog()
  else installSnapshot(disk, group, snapshot, planInstall(), readLog)
}

/**
 * Builds an actor's `escalate` hook. It makes `CorruptRecord` fatal, because a restart would only
 * read the same record again.
 */
export const escalateCorruption =
  (noun: string) =>
  (error: unknown, key: string): string | undefined =>
    error instanceof CorruptRecord
      ? `${noun} ${key}: ${error.message}; start with --rejoin to resynchronize from the other nodes`
      : undefined

export class LogStore {
  readonly #disk: Disk
  readonly #raft: RaftMachine
  readonly #keys: GroupKeys
  readonly #rows: LogRows
  /** The most rows that a compaction deletes in one input. */
  readonly #sliceRows: number
  #resets = 0
  /** The index of the latest base that was written. */
  #baseIndex = 0

  constructor(disk: Disk, raft: RaftMachine, keys: GroupKeys, rows: LogRows, sliceRows: number) {
    this.#sliceRows = sliceRows
    this.#disk = disk
    this.#raft = raft
    this.#keys = keys
    this.#rows = rows
  }

  persist(effect: EffectOf<'persist'>): void {
    const { batch } = effect
    this.#disk.write(this.#rows.persist(effect, (key) => this.#disk.read(key)))
    this.#disk.whenDurable(() => this.#raft.step({ type: 'persisted', batch }))
  }

  fetch({ token, from, to, maxBytes }: EffectOf<'fetch-log'>): void {
    const limit = { rows: MAX_FETCH_ROWS, bytes: maxBytes }
    this.#disk.scan(this.#rows.range(from, to), limit, ({ rows }) => {
      const storedEntries = rows.flatMap((row) => readEntries(this.#keys, row))
      const start = storedEntries.findIndex((entry) => entry.index === from)
      // If the first entry was compacted in the meantime, the others are useless.
      const entries = start < 0 ? [] : storedEntries.slice(start)
      this.#raft.step({ type: 'log-fetched', token, entries })
    })
  }

  /** Deletes entries only once their effects are durable. */
  compact({ base }: EffectOf<'compact-log'>): void {
    this.#compactTo(base, this.#resets)
  }

  #compactTo(base: SnapshotMeta, resets: number): void {
    this.#disk.whenAllDurable(() => {
      // Installing a snapshot sets a new log base, which supersedes this one.
      if (resets !== this.#resets || this.#raft.core.installing !== undefined) return
      if (base.index < this.#baseIndex) return
      this.#baseIndex = base.index
      this.#disk.writeLazily(this.#rows.compact(base, this.#sliceRows))
      if (this.#rows.obsoleteRows(base) > 0) this.#compactTo(base, resets)
    })
  }

  /** A snapshot has replaced the log. */
  reset(): void {
    this.#resets += 1
    this.#rows.clear()
  }
}
