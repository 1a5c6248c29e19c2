/**
 * A service's part in the commands that write the store of a stopped node: `restore`, `recover` and
 * `skip-entry`.
 */

import type { RowWrite } from '../../actors/chainfire/system/records.ts'
import type { Bytes } from '../../base/bytes.ts'
import type { GroupId, NodeName } from '../../base/ids.ts'
import type { BackupRecord } from '../../formats/backup/records.ts'
import type { Store, StoreOp } from '../../storage/store.ts'
import type { ValueArea } from '../../storage/values/area.ts'
import type { NodeConfig } from '../config/format.ts'

export interface OfflineService<Config extends NodeConfig = NodeConfig> {
  /** The options that it adds to `plasma restore` and `plasma recover`. See `TargetNode.flags`. */
  readonly newClusterFlags?: readonly (readonly [flags: string, description: string])[]
  /** `services` are all those of the node, so that one can extend another. */
  restorer?(target: RestoreTarget<Config>, services: readonly OfflineService[]): Restorer
  /** Returns the rows whose large values a restore writes to files. */
  readonly restoredArea?: ValueArea
  /** Returns its part in turning a survivor into a new cluster. */
  recoverer?(survivor: TargetNode): Recoverer
  /**
   * Returns how to read a Raft group for `plasma skip-entry`, if the group is one of this service.
   */
  groupReader?(group: GroupId): GroupReader | undefined
}

/** The stopped node whose store is written. */
export interface TargetNode {
  readonly node: NodeName
  readonly incarnation: string
  /** The values of the command's options, by their names in camel case. */
  readonly flags?: Readonly<Record<string, unknown>> | undefined
}

/** The node into whose store a backup is restored. */
export interface RestoreTarget<Config extends NodeConfig = NodeConfig> extends TargetNode {
  readonly config: Config
}

export interface TimestampBump {
  /** Unix time. */
  readonly nowMs: number
  /** Timestamps resume this long after `nowMs`, or after the latest one that is known. */
  readonly bumpMs: number
}

export interface Bump extends TimestampBump {
  /** Counters that clients may have seen, such as revisions, continue this much higher. */
  readonly bumpRevision: number
}

/** One service during one restore. */
export interface Restorer {
  /**
   * Whether a record of the system group is left out, because it belongs to the old cluster or is
   * written again.
   */
  drops?(key: string): boolean
  /**
   * The records of the system group that `finish` needs, each with a function that throws if it is
   * malformed.
   */
  readonly reads?: ReadonlyMap<string, (value: Bytes) => unknown>
  /** The records whose deletion the audit record of the restore shows. */
  readonly auditedDeletions?: readonly string[]
  /**
   * Takes the backup's header, and each record that is not part of a key-value group, in order.
   * Returns rows to write in any batches.
   */
  add?(record: BackupRecord): readonly StoreOp[]
  /**
   * `previous` has the backup's values of `reads`. Returns further rows of the store, and records
   * of the system group.
   */
  finish?(
    previous: ReadonlyMap<string, Bytes>,
    bump: Bump,
  ): { readonly ops?: readonly StoreOp[]; readonly rows: readonly RowWrite[] }
  /**
   * Called after `finish`. Returns its members of the command's JSON output, and its lines of the
   * text.
   */
  report?(): { readonly fields: object; readonly text: string }
}

/** One service during one forced recovery. */
export interface Recoverer {
  /** Whether `plan` needs this record of the system group. */
  reads(key: string): boolean
  /** Writes nothing. */
  plan(store: Store, records: ReadonlyMap<string, Bytes>): Promise<ServiceRecovery>
}

export interface ServiceRecovery {
  /** Its members of the command's JSON output. */
  readonly fields: object
  readonly warnings: readonly string[]
  /** Shows what the survivor holds. */
  print?(out: Printer): void
  /** Returns the records to write to the system group. It is called at most once. */
  finish(bump: TimestampBump): readonly RowWrite[]
  /**
   * Changes its own part of the store, before the base changes the rest. The node cannot start
   * until both are done, but the command may be interrupted and run again.
   */
  write?(bump: Pick<Bump, 'bumpRevision'>): Promise<void>
}

export interface Printer {
  print(text: string): void
  table(
    columns: readonly (string | readonly [string, 'right'])[],
    rows: readonly (readonly (string | number)[])[],
  ): void
  /** Formats a range of keys. */
  range(from: Bytes, to: Bytes): string
}

export interface GroupReader {
  /** Returns undefined if the member has applied nothing. */
  appliedIndex(store: Store): number | undefined
  /** Describes an entry's data, with keys but without values. It may throw. */
  describe(data: Bytes): string[]
}
