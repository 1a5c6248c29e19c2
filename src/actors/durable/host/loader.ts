/** Loads the records and the other rows that the jobs of a region wait for. */

import { type KeyText, keyText } from '../../../base/bytes.ts'
import type { DurableLimits } from '../../../core/durable/limits.ts'
import { actorRecord, NEW_RECORD } from '../../../core/durable/record.ts'
import type { RowScan } from '../../../core/durable/row-cache.ts'
import type { RegionWriteError } from '../../../core/flaredb/region/types.ts'
import type { ActiveActor, QueuedJob } from './active-actor.ts'
import type { RegionClient } from './region-client.ts'

/** Each reply has up to a megabyte. */
const MAX_SCANS = 4
/** One round gets up to this many times `pageRows` keys, so records leave room for other rows. */
const KEYS_PER_PAGE_ROW = 2
/** A scan reads at least this many rows, and twice as many each time that its job is repeated. */
const READ_AHEAD_ROWS = 16

export interface Load {
  readonly actors: readonly ActiveActor[]
  readonly jobs: readonly QueuedJob[]
}

/**
 * Starts one round of reads for the first of `jobs`, whose actors are loaded, and of `actors`. `done` gets
 * those that it has served, perhaps only in part. Nothing may be committed meanwhile.
 */
export function loadRows(
  region: Pick<RegionClient, 'get' | 'scan'>,
  { pageRows }: DurableLimits,
  wanted: { readonly actors: Iterable<ActiveActor>; readonly jobs: Iterable<QueuedJob> },
  done: (load: Load, error: RegionWriteError | undefined) => void,
): void {
  const maxKeys = KEYS_PER_PAGE_ROW * pageRows
  const load = { actors: [] as ActiveActor[], jobs: [] as QueuedJob[] }
  const keys = new Map<KeyText, ActiveActor>()
  const scans = new Map<string, readonly [ActiveActor, RowScan]>()
  for (const actor of wanted.actors) {
    if (keys.size === pageRows) break
    keys.set(actor.row, actor)
    load.actors.push(actor)
  }
  for (const queued of wanted.jobs) {
    if (keys.size === maxKeys || scans.size === MAX_SCANS) break
    const { actor, misses, replay } = queued
    load.jobs.push(queued)
    for (const row of misses?.rows ?? []) if (keys.size < maxKeys) keys.set(row, actor)
    for (const scan of misses?.scans ?? []) {
      const id = `${scan.reverse} ${scan.reverse ? scan.to : scan.from}`
      const limit = Math.min(pageRows, scan.limit + READ_AHEAD_ROWS * 2 ** (replay?.runs ?? 0))
      if (scans.size < MAX_SCANS && !scans.has(id)) scans.set(id, [actor, { ...scan, limit }])
    }
  }
  let pending = scans.size + Math.min(1, keys.size)
  let failure: RegionWriteError | undefined
  const end = (error?: RegionWriteError): void => {
    failure ??= error
    if (--pending === 0) done(load, failure)
  }
  if (keys.size > 0) {
    region.get([...keys.keys()], (result) => {
      for (const [row, found] of result.ok ? result.value : []) {
        const actor = keys.get(row) as ActiveActor
        if (row !== actor.row) actor.rows.load(row, found?.value)
        else actor.record = found === undefined ? NEW_RECORD : actorRecord.decode(found.value)
      }
      end(result.ok ? undefined : result.problem)
    })
  }
  for (const [{ rows }, scan] of scans.values()) {
    region.scan(scan, (result) => {
      if (result.ok) {
        const { from, to, reverse } = scan
        const { next } = result.value
        for (const { key, value } of result.value.rows) rows.load(keyText(key), value)
        rows.markComplete(reverse ? { from: next ?? from, to } : { from, to: next ?? to })
      }
      end(result.ok ? undefined : result.problem)
    })
  }
}
