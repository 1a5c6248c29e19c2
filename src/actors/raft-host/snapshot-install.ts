/**
 * Replaces a peer's data and log with a staged snapshot.
 *
 * A durable marker is written first. Then the old rows are deleted and the staged rows are copied,
 * one page per batch. The last batch removes the marker and sets the log's base. After a crash,
 * recovery finds the marker and repeats all steps.
 */

import { type Bytes, concatBytes } from '../../base/bytes.ts'
import { type GroupId, groupId } from '../../base/ids.ts'
import type { SnapshotMeta } from '../../core/raft/types.ts'
import { GroupKeys } from '../../storage/keyspace.ts'
import { baseOp } from '../../storage/raft-log.ts'
import { openRecord, sealRecord } from '../../storage/record.ts'
import { DEFAULT_PAGE_LIMIT, type KeyRange, rangeAfter } from '../../storage/store.ts'
import { type Disk, deleteRows } from './io.ts'
import type { InstallPlan } from './state-machine.ts'

/** Rows are staged under the name of a group that cannot exist. */
export const stagingRange = (group: GroupId): KeyRange =>
  new GroupKeys(groupId(`${group}\u0001incoming`)).all()

/** Reads a row of the staged snapshot by its final key. */
export const readStaged = (disk: Pick<Disk, 'read'>, group: GroupId, key: Bytes) =>
  disk.read(concatBytes(stagingRange(group).from, key))

export function interruptedInstall(disk: Disk, keys: GroupKeys): SnapshotMeta | undefined {
  const marker = keys.installing()
  const record = disk.read(marker)
  return record && JSON.parse(new TextDecoder().decode(openRecord(marker, record)))
}

/** Calls `onInstalled` once everything is durable. The staged rows are kept. */
export function installSnapshot(
  disk: Disk,
  group: GroupId,
  snapshot: SnapshotMeta,
  plan: InstallPlan,
  onInstalled: () => void,
): void {
  const keys = new GroupKeys(group)
  const marker = keys.installing()
  const staging = stagingRange(group)

  function clear(ranges: readonly KeyRange[]): void {
    const [range] = ranges
    if (range === undefined) {
      copy(staging)
      return
    }
    disk.scan(range, DEFAULT_PAGE_LIMIT, ({ rows, more }) => {
      deleteRows(disk, rows)
      disk.whenDurable(() => clear(more ? ranges : ranges.slice(1)))
    })
  }

  function copy(range: KeyRange): void {
    disk.scan(range, DEFAULT_PAGE_LIMIT, ({ rows, more }) => {
      const prefix = staging.from.length
      disk.write(rows.map(([key, value]) => ({ type: 'put', key: key.slice(prefix), value })))
      if (more) disk.whenDurable(() => copy(rangeAfter(range, rows)))
      else finish()
    })
  }

  function finish(): void {
    disk.write([{ type: 'delete', key: marker }, baseOp(keys, snapshot), ...plan.finalOps])
    disk.whenDurable(onInstalled)
  }

  const payload = new TextEncoder().encode(JSON.stringify(snapshot))
  disk.write([{ type: 'put', key: marker, value: sealRecord(marker, payload) }])
  disk.whenDurable(() => clear([...plan.clear, keys.section('l')]))
}
