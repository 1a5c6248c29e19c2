/**
 * Produces a backup of the whole cluster. The sections are read one after another, each at its own
 * point in time, so that each holds back compaction only while it is read.
 */

import type { Bytes } from '../../base/bytes.ts'
import type { Setting } from '../../core/membership/identity.ts'
import { BACKUP_GROUPS, type BackupRecord } from '../../formats/backup/records.ts'
import { writeBackup } from '../../formats/backup/writer.ts'
import { Status } from '../../rpc/grpc/status.ts'
import type { AsyncFlareRouter } from '../flaredb/router/async-router.ts'
import type { NodeActivity } from './activity.ts'
import {
  estimateFlareBytes,
  flareRecords,
  type GroupProgress,
  type GroupSectionDeps,
  groupRecords,
  overloaded,
  unavailable,
} from './sections.ts'

export interface BackupDeps extends GroupSectionDeps {
  readonly clusterName: string
  readonly plasmaVersion: string
  readonly settings: readonly Setting[]
  /** Undefined if FlareDB is disabled. */
  readonly flare: AsyncFlareRouter | undefined
  readonly activity: NodeActivity
}

export interface BackupPiece {
  readonly bytes: Bytes
  /** An estimate of the bytes that follow. */
  readonly remainingBytes: number
}

/** On one node. */
const MAX_BACKUPS = 2
/** While there are writes, a backup pauses for this many times as long as it has worked. */
const PAUSE_FACTOR = 4
const MAX_PAUSE_MS = 1000

/**
 * Yields the file in pieces of a few megabytes at most, the hash being the last. It reads one page
 * ahead of its caller. Throws `Status`.
 */
export async function* takeBackup(deps: BackupDeps): AsyncGenerator<BackupPiece, void> {
  const { activity, external, node } = deps
  activity.countBackup(1)
  try {
    if (activity.backups > MAX_BACKUPS) {
      throw overloaded(`${node} is already taking ${MAX_BACKUPS} backups; try again later`)
    }
    const progress = new Progress(await estimateFlareBytes(deps.flare))
    const writes = (): number => activity.batches + progress.appliedIndex
    let lastWrites = writes()
    let startMs = external.nowMs()
    for await (const bytes of writeBackup(records(deps, progress))) {
      const workMs = external.nowMs() - startMs
      yield { bytes, remainingBytes: progress.remainingAfter(bytes) }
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

async function* records(deps: BackupDeps, progress: Progress): AsyncGenerator<BackupRecord> {
  const { clusterName, node, plasmaVersion, settings } = deps
  const createdMs = Date.now()
  for (const name of BACKUP_GROUPS) {
    for await (const record of groupRecords(deps, name, progress)) {
      // Nothing is sent before the node is known to have a quorum, so that a client can still fail over.
      if (record.type === 'group' && name === BACKUP_GROUPS[0]) {
        const clusterId = deps.roster()?.clusterId ?? ''
        yield { type: 'header', clusterId, clusterName, node, createdMs, plasmaVersion, settings }
      }
      if (record.type === 'pairs') progress.keys += record.pairs.length
      yield record
    }
  }
  progress.isInFlare = true
  try {
    yield* flareRecords(deps.flare)
  } catch (error) {
    throw error instanceof Status ? unavailable(`cannot read FlareDB (${error.message})`) : error
  }
  progress.flareBytes = 0
}

/** Estimates the rest of a backup. The remaining pairs are taken to be as large as those so far. */
class Progress implements GroupProgress {
  remainingKeys = 0
  appliedIndex = 0
  keys = 0
  flareBytes: number
  isInFlare = false
  #bytes = 0

  constructor(flareBytes: number) {
    this.flareBytes = flareBytes
  }

  remainingAfter(piece: Bytes): number {
    this.#bytes += piece.length
    if (this.isInFlare) this.flareBytes = Math.max(0, this.flareBytes - piece.length)
    return Math.round((this.remainingKeys * this.#bytes) / Math.max(1, this.keys)) + this.flareBytes
  }
}
