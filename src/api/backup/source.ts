/**
 * Produces a backup of the whole cluster. The sections are read one after another, each at its own
 * point in time, so that each holds back compaction only briefly. A part
 * that has no quorum is read from one replica or left out, and the backup gets a defect.
 */

import type { Bytes } from '../../base/bytes.ts'
import type { Clock } from '../../base/ports.ts'
import type { Setting } from '../../core/membership/identity.ts'
import { Contents } from '../../formats/backup/contents.ts'
import type { BackupRecord, Defect } from '../../formats/backup/records.ts'
import { writeBackup } from '../../formats/backup/writer.ts'
import type { AsyncFlareRouter } from '../flaredb/router/async-router.ts'
import { BACKUP_LIMITS } from '../flaredb/router/backup-reader.ts'
import type { NodeActivity } from './activity.ts'
import { overloaded, unavailable } from './errors.ts'
import { estimateFlareBytes, flareRecords, SystemRecords } from './flare-section.ts'
import {
  type GroupProgress,
  type GroupSectionDeps,
  groupRecords,
  SHORT_WAIT_MS,
} from './group-section.ts'

export interface BackupDeps extends GroupSectionDeps {
  readonly clusterName: string
  readonly plasmaVersion: string
  /** Unlike this node's roster, it is never behind the cluster version. */
  diskVersion(): number
  readonly settings: readonly Setting[]
  /** Undefined if FlareDB is disabled. */
  readonly flare: AsyncFlareRouter | undefined
  readonly activity: NodeActivity
  readonly clock: Clock
}

export interface BackupPiece {
  readonly bytes: Bytes
  /** An estimate of the bytes that follow. */
  readonly remainingBytes: number
  /** All those so far. */
  readonly defects: readonly Defect[]
}

/** On one node. */
const MAX_BACKUPS = 2
/** While there are writes, a backup pauses for this many times as long as it has worked. */
const PAUSE_FACTOR = 4
const MAX_PAUSE_MS = 1000

/**
 * Yields the file in pieces of a few megabytes at most, the hash being the last. It reads one page
 * ahead of its caller. Throws `Status`.
 *
 * @param needsQuorum Fail before the first piece if this node has no quorum, so that a client can fail over.
 */
export async function* takeBackup(
  deps: BackupDeps,
  needsQuorum = false,
): AsyncGenerator<BackupPiece, void> {
  const { activity, external, node } = deps
  activity.countBackup(1)
  try {
    if (activity.backups > MAX_BACKUPS) {
      throw overloaded(`${node} is already taking ${MAX_BACKUPS} backups; try again later`)
    }
    const progress = new Progress()
    const contents = new Contents()
    const writes = (): number => activity.batches + progress.appliedIndex
    let lastWrites = writes()
    let startMs = external.nowMs()
    const version = deps.diskVersion()
    const pieces = writeBackup(records(deps, progress, needsQuorum), contents, version)
    for await (const bytes of pieces) {
      if (deps.diskVersion() !== version) throw unavailable('an upgrade was finalized meanwhile')
      const workMs = external.nowMs() - startMs
      yield { bytes, remainingBytes: progress.remainingAfter(bytes), defects: contents.defects }
      const isBusy = writes() !== lastWrites
      lastWrites = writes()
      if (isBusy) await pause(deps, workMs * PAUSE_FACTOR * activity.backups)
      startMs = external.nowMs()
    }
  } finally {
    activity.countBackup(-1)
  }
}

const pause = ({ external }: BackupDeps, ms: number): Promise<void> =>
  new Promise((resolve) => {
    if (!external.after(Math.min(ms, MAX_PAUSE_MS), resolve)) resolve()
  })

async function* records(
  deps: BackupDeps,
  progress: Progress,
  needsQuorum: boolean,
): AsyncGenerator<BackupRecord> {
  const { clusterName, node, plasmaVersion, settings } = deps
  const createdMs = deps.clock.wallMs()
  for await (const record of groupRecords(deps, 'chainfire', progress, needsQuorum)) {
    if (record.type === 'group') {
      if (!progress.isStale) progress.flareBytes = await estimateFlareBytes(deps.flare)
      const clusterId = deps.roster()?.clusterId ?? ''
      yield { type: 'header', clusterId, clusterName, node, createdMs, plasmaVersion, settings }
    }
    if (record.type === 'pairs') progress.keys += record.pairs.length
    yield record
  }
  const known = new SystemRecords(deps)
  const timeoutMs = progress.isStale ? SHORT_WAIT_MS : BACKUP_LIMITS.timeoutMs
  // The system group has the actors' code and projects, so it must not be older than their state.
  const system = groupRecords(deps, 'system', progress)
  const limits = { ...BACKUP_LIMITS, timeoutMs }
  for await (const record of flareRecords(deps.flare, known, limits, system)) {
    if (record.type === 'pairs') {
      progress.keys += record.pairs.length
      known.add(record.pairs)
    }
    progress.isInFlare ||= record.type === 'flare'
    yield record
  }
  progress.flareBytes = 0
}

/** Estimates the rest of a backup. The remaining pairs are taken to be as large as those so far. */
class Progress implements GroupProgress {
  remainingKeys = 0
  appliedIndex = 0
  keys = 0
  flareBytes = 0
  isStale = false
  isInFlare = false
  #bytes = 0

  remainingAfter(piece: Bytes): number {
    this.#bytes += piece.length
    if (this.isInFlare) this.flareBytes = Math.max(0, this.flareBytes - piece.length)
    return Math.round((this.remainingKeys * this.#bytes) / Math.max(1, this.keys)) + this.flareBytes
  }
}
