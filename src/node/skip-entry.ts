/**
 * Replaces a log entry of a stopped node with an empty one of the same index and term. The replacement is an
 * ordinary entry, so members that lack the original, and members added later, receive it through Raft.
 */

import { existsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { readMeta } from '../actors/chainfire/rows/kv.ts'
import { readApplied } from '../actors/flaredb/rows/region.ts'
import { entryChecksum } from '../actors/raft-host/apply-failure.ts'
import { EMPTY } from '../base/bytes.ts'
import type { GroupId } from '../base/ids.ts'
import type { Entry } from '../core/raft/types.ts'
import { GroupKeys } from '../storage/keyspace.ts'
import { openLevelStore, StoreOpenError } from '../storage/level/level-store.ts'
import { findLogDamage } from '../storage/level/log-check.ts'
import { LogRows, readEntries } from '../storage/log-rows.ts'
import { CorruptRecord } from '../storage/record.ts'
import type { Store } from '../storage/store.ts'
import type { NodeConfig } from './config/schema.ts'
import {
  explained,
  openDataDirectory,
  releaseDataDirectory,
  writeAtomically,
} from './data-directory.ts'
import { describeEntry } from './describe-entry.ts'
import { createPrivateFiles } from './permissions.ts'
import { NodeRefused } from './refused.ts'

export interface SkipRequest {
  /** `chainfire`, `system` or `region-ID`. */
  readonly group: GroupId
  readonly index: number
  /** As logged with the failure. */
  readonly checksum: string
  /** Checks and describes, but changes nothing. */
  readonly dryRun: boolean
}

/** Skips an entry in the data directory of a stopped node. Returns lines to print. Throws `NodeRefused`. */
export async function skipEntry(config: NodeConfig, request: SkipRequest): Promise<string[]> {
  const { data: path, node, cluster } = config
  const format = join(path, 'FORMAT')
  if (!existsSync(format)) {
    throw new NodeRefused(`${path} holds no node: name the config of one that has run`)
  }
  // Opening LevelDB creates files, which the node could not use if another user owned them.
  const { uid } = statSync(format)
  if (uid !== (process.geteuid?.() ?? uid)) {
    throw new NodeRefused(`${path} belongs to user ID ${uid}; run this command as that user`)
  }
  createPrivateFiles()
  openDataDirectory({ path, clusterName: cluster.name, node })
  try {
    return await withStore(config, (store) =>
      skipInStore(store, request, (entry) => saveEntry(path, request.group, entry)),
    )
  } catch (error) {
    if (error instanceof StoreOpenError) throw new NodeRefused(error.message)
    if (error instanceof CorruptRecord) throw damaged(error.message)
    throw error
  } finally {
    releaseDataDirectory(path)
  }
}

/** The same on an open store. `save` keeps a copy of the entry before it is replaced, and returns where. */
export async function skipInStore(
  store: Store,
  { group, index, checksum, dryRun }: SkipRequest,
  save: (entry: Entry) => string,
): Promise<string[]> {
  const keys = new GroupKeys(group)
  const isRegion = group.startsWith('region-')
  if (store.get(keys.logBase()) === undefined) {
    throw new NodeRefused(`this node is not a member of group ${group}; check --group`)
  }
  const name = `entry ${index} of ${group}`
  const row = await rowWith(store, keys, index)
  const entry = row.find((it) => it.index === index)
  if (entry?.kind === 'noop') return [`${name} is empty or was already skipped; nothing to do`]

  const meta = store.get(keys.applied())
  const applied = meta && (isRegion ? readApplied(keys, meta) : readMeta(keys, meta))
  if (applied !== undefined && applied.appliedIndex >= index) {
    throw new NodeRefused(
      `this member is past ${name} (applied index ${applied.appliedIndex}). If it applied the entry, do not ` +
        'skip it on any member: restart the members that fail with --rejoin. See docs/recovery.md',
    )
  }
  if (entry === undefined) {
    return [`this member does not have ${name} yet; it will receive it from the other members`]
  }
  if (entryChecksum(entry) !== checksum) {
    throw new NodeRefused(
      `${name} (term ${entry.term}) does not match --checksum; copy the command from the log. If the log names ` +
        'another term, this entry is uncommitted and will be replaced: nothing to do on this member',
    )
  }
  if (entry.kind === 'config') {
    throw new NodeRefused(`${name} changes the members of the group and cannot be skipped`)
  }

  const lines = [
    `${name}, term ${entry.term}, ${entry.data.length} bytes:`,
    ...describeEntry(entry.data, isRegion).map((line) => `  ${line}`),
  ]
  if (dryRun) return [...lines, 'not applied on this member; nothing was changed (--dry-run)']
  const copy = save(entry)
  const entries = row.map((it): Entry => (it === entry ? { ...it, kind: 'noop', data: EMPTY } : it))
  // The row only shrinks, so it is written back as one row under the same key.
  const ops = new LogRows(keys).persist(
    { entries, truncate: undefined, hardState: undefined },
    (key) => store.get(key),
  )
  await promisify(store.commit.bind(store))(ops)
  return [
    ...lines,
    `skipped; a copy is in ${copy}`,
    `run the same command on every other member of ${group} before you start any of them`,
  ]
}

/** The entries of the last log row that starts at or before `index`. */
async function rowWith(store: Store, keys: GroupKeys, index: number): Promise<readonly Entry[]> {
  const range = { from: keys.entry(0), to: keys.entry(index + 1), reverse: true }
  const page = await promisify(store.scan.bind(store))(range, { rows: 1, bytes: 1 })
  return page?.rows.flatMap((row) => readEntries(keys, row)) ?? []
}

async function withStore<T>(config: NodeConfig, use: (store: Store) => Promise<T>): Promise<T> {
  const directory = join(config.data, 'store')
  const damage = config.unsafe.noSync ? undefined : findLogDamage(directory)
  if (damage?.acknowledged) {
    throw damaged(`${join(directory, damage.file)} has a damaged record at byte ${damage.offset}`)
  }
  const store = await openLevelStore({ directory, sync: true })
  try {
    const result = await use(store)
    // Into a table: damage at the end of LevelDB's own log would be taken for a torn write and dropped.
    await store.flush()
    return result
  } finally {
    await store.close()
  }
}

function saveEntry(directory: string, group: GroupId, { index, term, data }: Entry): string {
  const file = join(directory, `skipped-${group}-${index}.json`)
  const copy = { group, index, term, data: Buffer.from(data).toString('base64') }
  explained(directory, () => writeAtomically(file, `${JSON.stringify(copy)}\n`, 0o600))
  return file
}

const damaged = (what: string): NodeRefused =>
  new NodeRefused(`${what}; skip the entry on the other members, and start this one with --rejoin`)
