/**
 * Replaces a peer's data and log with a staged snapshot.
 *
 * A durable marker is written first. Then the log is deleted and the service's plan is executed,
 * one page per batch. The last batch removes the marker, and sets the log's base and the applied
 * index. After a crash, recovery finds the marker and repeats all steps.
 */

import { must } from '../../base/assert.ts'
import { type Bytes, concatBytes } from '../../base/bytes.ts'
import { type GroupId, groupId } from '../../base/ids.ts'
import type { SnapshotMeta } from '../../core/raft/types.ts'
import { GroupKeys } from '../../storage/keyspace.ts'
import { clearLogOp } from '../../storage/raft-log.ts'
import { baseOp } from '../../storage/raft-state.ts'
import { openRecord, sealRecord } from '../../storage/record.ts'
import type { KeyRange, Row, StoreOp } from '../../storage/store.ts'
import { type Disk, deleteRanges, rewriteRanges } from './io.ts'
import type { InstallPlan, Staging } from './state-machine.ts'

/** Rows are staged under the name of a group that cannot exist. */
export const stagingRange = (group: GroupId): KeyRange =>
  new GroupKeys(groupId(`${group}\u0001incoming`)).all()

/**
 * Stages rows in `stagingRange`, for a plan that copies them to their keys. A staged row keeps the
 * checksum that covers its final key.
 */
export function stagingForCopy(group: GroupId): Staging {
  const range = stagingRange(group)
  return {
    ranges: [range],
    puts: (rows) =>
      rows.map(([key, value]) => ({ type: 'put', key: concatBytes(range.from, key), value })),
  }
}

/** Reads a row of the staged snapshot by its final key. */
export const readStaged = (disk: Pick<Disk, 'read'>, group: GroupId, key: Bytes) =>
  disk.read(concatBytes(stagingRange(group).from, key))

export function interruptedInstall(
  disk: Pick<Disk, 'read'>,
  keys: GroupKeys,
): SnapshotMeta | undefined {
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
  const stagedApplied = concatBytes(staging.from, keys.applied())

  /** The applied index waits for the last batch, because a repeated plan may depend on it. */
  function copy(): void {
    const prefix = staging.from.length
    const put = ([key, value]: Row): StoreOp => ({ type: 'put', key: key.subarray(prefix), value })
    const others = [
      { from: staging.from, to: stagedApplied },
      { from: concatBytes(stagedApplied, Uint8Array.of(0)), to: staging.to },
    ]
    rewriteRanges(disk, others, put, () =>
      finish([put([stagedApplied, must(disk.read(stagedApplied), 'a snapshot has its index')])]),
    )
  }

  function finish(copied: readonly StoreOp[] = []): void {
    const own: StoreOp[] = [{ type: 'delete', key: marker }, baseOp(keys, snapshot)]
    disk.write([...copied, ...own, ...plan.finalOps])
    disk.whenDurable(onInstalled)
  }

  const payload = new TextEncoder().encode(JSON.stringify(snapshot))
  disk.write([{ type: 'put', key: marker, value: sealRecord(marker, payload) }])
  disk.writeLog([clearLogOp(group)])
  // A row whose lazy deletion is pending would escape the scan, and return after a crash.
  disk.whenAllDurable(() => deleteRanges(disk, plan.clear, plan.copy ? copy : finish))
}
