/** Reads a survivor's store, and plans the one batch that turns it into a new cluster. */

import { SYSTEM } from '../../actors/chainfire/system/group.ts'
import { deleteOf, putOf, textOf } from '../../actors/chainfire/system/requests.ts'
import { regionGroup, regionKeys } from '../../actors/flaredb/peer-bootstrap.ts'
import { readMeta } from '../../actors/flaredb/region/storage.ts'
import { peerMarkerRange, readPeerMarker } from '../../actors/flaredb/rows/store.ts'
import {
  DRIVER_KEYS,
  decodeChange,
  encodeChange,
  WINDOW_KEY,
  type WindowRecord,
  windowRecord,
} from '../../actors/flaredb/system-records.ts'
import { HEAD_KEY, metadataRows, type RowWrite } from '../../actors/iam/rows.ts'
import { ROSTER_KEY, rosterRecord } from '../../actors/membership/rows.ts'
import { readStaged } from '../../actors/raft-peer/snapshot-install.ts'
import { type Bytes, ownBytes } from '../../base/bytes.ts'
import { type GroupId, groupId, type NodeName } from '../../base/ids.ts'
import type { Command } from '../../core/chainfire/kv/types.ts'
import { ClusterState } from '../../core/flaredb/placement/cluster-state.ts'
import { type NamespaceHoldings, restartOnStore } from '../../core/flaredb/placement/new-cluster.ts'
import type { ReplicaMeta } from '../../core/flaredb/region/replica-state.ts'
import { physicalMs } from '../../core/flaredb/region/timestamps.ts'
import type { Roster } from '../../core/membership/roster.ts'
import { nodeRange } from '../../storage/keyspace.ts'
import type { LogOp } from '../../storage/raft-log.ts'
import type { Store, StoreOp } from '../../storage/store.ts'
import { NodeError } from '../error.ts'
import { rowsIn } from '../offline/stopped-node.ts'
import { CHAINFIRE } from '../spec.ts'
import { type GroupFacts, StoppedGroup } from './group.ts'

export interface Survivor {
  readonly node: NodeName
  readonly incarnation: string
}

export interface NewCluster extends TimestampBump {
  readonly oldClusterId: string
  readonly roster: Roster
  /** The survivor's member ID in the old cluster, as etcd's API reports it. */
  readonly oldMemberId: bigint
  /** Added to the revision of every group. */
  readonly bumpRevision: number
  /** For the audit log. Undefined if the cluster has none. */
  readonly reason: string | undefined
}

export interface StorePlan {
  /** To be written before the result of `finish`. */
  readonly logOps: readonly LogOp[]
  readonly groups: readonly GroupFacts[]
  readonly namespaces: readonly NamespaceHoldings[]
  /** Returns the batch to commit. Call it at most once. */
  finish(cluster: NewCluster): StoreOp[]
}

/** Writes nothing. Throws `NodeError` and `CorruptRecord`. */
export async function planNewCluster(store: Store, survivor: Survivor): Promise<StorePlan> {
  const { node, incarnation } = survivor
  const records = new Map<string, Bytes>()
  const collect = (bytes: Bytes, value: Bytes | undefined): void => {
    const key = textOf(bytes)
    if (value === undefined) records.delete(key)
    else if (key === HEAD_KEY || key.startsWith(DRIVER_KEYS.from)) records.set(key, ownBytes(value))
  }
  const opened: Awaited<ReturnType<typeof StoppedGroup.open>>[] = []
  for (const group of await groupsIn(store)) {
    opened.push(await StoppedGroup.open(store, group, group === SYSTEM ? collect : undefined))
  }
  const groups = opened.map(({ facts }) => facts)
  for (const required of [CHAINFIRE, SYSTEM]) {
    if (groups.some(({ group, lastIndex }) => group === required && lastIndex > 0)) continue
    throw new NodeError(
      `${node} has no copy of group ${required}; run this command on a voter or learner that had caught up`,
    )
  }
  const regions = await regionsIn(store)
  const driver = new ClusterState()
  for (const [key, value] of records) {
    const change = key === HEAD_KEY ? undefined : decodeChange(key, value)
    if (change !== undefined) driver.load(change)
  }
  const namespaces = restartOnStore(driver, { name: node, incarnation }, regions)

  function finish(cluster: NewCluster): StoreOp[] {
    driver.put({ type: 'ids', value: { ...driver.ids, recoveredMs: cluster.nowMs } })
    const commands = [
      ...driver.takeChanges().map(encodeChange),
      windowRow(records.get(WINDOW_KEY), regions, cluster),
      ...rosterRows(records.get(HEAD_KEY), groups, cluster),
    ].map(commandOf)
    return opened.flatMap(({ member, facts }) =>
      member.finish(
        node,
        cluster.bumpRevision,
        facts.group === SYSTEM ? commands : moveCorruptAlarms(facts, cluster),
      ),
    )
  }
  return { groups, namespaces, logOps: opened.flatMap(({ member }) => member.logOps), finish }
}

/** The survivor gets a new member ID, which its own CORRUPT alarm must follow. The other members are gone, and so are their alarms. */
function moveCorruptAlarms({ alarms }: GroupFacts, { oldMemberId, roster }: NewCluster): Command[] {
  const member = BigInt(`0x${roster.members[0]?.id}`)
  return alarms
    .filter(({ type }) => type === 'CORRUPT')
    .flatMap((alarm): Command[] => [
      { op: 'alarm', action: 'deactivate', alarm },
      ...(alarm.member === oldMemberId
        ? [{ op: 'alarm', action: 'activate', alarm: { ...alarm, member } } as const]
        : []),
    ])
}

async function groupsIn(store: Store): Promise<GroupId[]> {
  const range = nodeRange('group/')
  const groups: GroupId[] = []
  for await (const [key] of rowsIn(store, range)) {
    groups.push(groupId(textOf(key.subarray(range.from.length))))
  }
  return groups
}

/** The replicas that have data. The entries that they have yet to apply add no keys to this node. */
async function regionsIn(store: Store): Promise<ReplicaMeta[]> {
  const read = (key: Bytes) => store.get(key)
  const regions: ReplicaMeta[] = []
  for await (const row of rowsIn(store, peerMarkerRange())) {
    const { region, alive } = readPeerMarker(row)
    const staged = (key: Bytes) => readStaged({ read }, regionGroup(region), key)
    const isInstalling = read(regionKeys(region).installing()) !== undefined
    const meta = alive ? readMeta(region, isInstalling ? staged : read) : undefined
    if (meta !== undefined && meta.appliedIndex > 0) regions.push(meta)
  }
  return regions
}

function windowRow(
  stored: Bytes | undefined,
  regions: readonly ReplicaMeta[],
  bump: TimestampBump,
): RowWrite {
  const latestMs = regions.reduce((ms, { maxCommitTs }) => Math.max(ms, physicalMs(maxCommitTs)), 0)
  return { key: WINDOW_KEY, value: windowRecord.encode(windowAfter(stored, latestMs, bump)) }
}

/** With an audit log, the recovery is the next record of its chain of administrative changes. */
function rosterRows(
  head: Bytes | undefined,
  groups: readonly GroupFacts[],
  { oldClusterId, roster, nowMs, reason }: NewCluster,
): readonly RowWrite[] {
  const positions = groups
    .filter(({ group }) => group === CHAINFIRE || group === SYSTEM)
    .map(({ group, lastIndex, revision }) => `${group} at index ${lastIndex}, revision ${revision}`)
  const summary = `forced from cluster ${oldClusterId} on ${roster.members[0]?.name}: ${positions.join('; ')}`
  const row = { key: ROSTER_KEY, value: rosterRecord.encode(roster), summary }
  if (reason === undefined) return [row]
  const audit = {
    atMs: nowMs,
    actor: 'system/recovery',
    action: 'chainfire:cluster:recover',
    target: `cluster/${roster.clusterId}`,
    source: '',
    reason,
  }
  return [row, ...metadataRows(head, [row], audit)]
}

const commandOf = ({ key, value }: RowWrite): Command => ({
  op: 'txn',
  request: {
    compare: [],
    success: [value === undefined ? deleteOf(key) : putOf(key, value)],
    failure: [],
  },
})

export interface TimestampBump {
  /** Unix time. */
  readonly nowMs: number
  /** Timestamps resume this long after `nowMs`, or after the latest one that is known. */
  readonly bumpMs: number
}

/**
 * The timestamp oracle's window in a cluster that succeeds another.
 * The old oracle ran at most one window ahead of the clock. The floor of cluster time stays as it is,
 * because raising it would expire keys early.
 *
 * @param latestMs The physical time of the latest timestamp in the data.
 */
export function windowAfter(
  stored: Bytes | undefined,
  latestMs: number,
  { nowMs, bumpMs }: TimestampBump,
): WindowRecord {
  const { endMs = 0, timeMs = 0 } = stored === undefined ? {} : windowRecord.decode(stored)
  return { endMs: Math.max(endMs, nowMs, latestMs + 1) + bumpMs, timeMs }
}
