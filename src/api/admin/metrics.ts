/**
 * A node's metrics and their help texts. Where etcd has an equivalent metric its name is used, so
 * that existing dashboards and alerts work.
 */

import type { MetricsSnapshot } from '../../base/metrics-registry.ts'
import type { Member } from '../../core/membership/roster.ts'
import type { GroupStatus } from '../group/chainfire.ts'

/** A node's state at the time of a scrape. */
export interface NodeStats {
  readonly cluster: string
  readonly node: string
  readonly role: Member['role']
  readonly version: string
  readonly etcdVersion: string
  readonly clusterVersion: string
  /** The member ID that etcd clients see. */
  readonly memberId: bigint
  /** From this node's copy of the roster. */
  readonly members: readonly Pick<Member, 'role' | 'state'>[]
  /** Of the cluster's first key-value group. */
  readonly chainfire: GroupStatus
  /** The free space on the data volume, and the level below which writes are rejected. */
  readonly disk: { readonly freeBytes: number; readonly minFreeBytes: number }
  readonly shards: readonly ShardStats[]
  readonly links: readonly LinkStats[]
  /** The combined readings of all threads. */
  readonly meters: MetricsSnapshot
  readonly serviceGauges: readonly Sample[]
}

export interface ShardStats {
  readonly shard: number
  readonly turns: number
  readonly inputs: number
  readonly batches: number
  readonly actors: number
  readonly failedActors: number
  readonly deepestMailbox: number
  readonly connections: number
}

export interface LinkStats {
  readonly name: string
  readonly connected: boolean
  readonly sentBytes: number
  readonly receivedBytes: number
  readonly droppedFrames: number
  /** These are absent while the link is down. */
  readonly path?: string | undefined
  readonly relay?: string | undefined
  readonly transport?: string | undefined
  readonly rttMs?: number | undefined
}

export type Sample = readonly [name: string, value: number]

export function metricsSnapshotOf(stats: NodeStats): MetricsSnapshot {
  const { meters } = stats
  return {
    counters: [
      ...meters.counters,
      ...leaderChanges(stats),
      ...shardCounters(stats),
      ...linkCounters(stats),
    ],
    gauges: [
      ...meters.gauges,
      ...nodeGauges(stats),
      ...raftGauges(stats),
      ...memberGauges(stats),
      ...storeGauges(stats),
      ...alarmGauges(stats),
      ...shardGauges(stats),
      ...stats.serviceGauges,
      ...linkGauges(stats),
    ],
    histograms: [...meters.histograms, ...fsyncHistogram(stats)],
  }
}

/** Exposes the Chainfire group's leader changes under etcd's name. */
function leaderChanges({ meters }: NodeStats): Sample[] {
  const series = 'plasma_leader_changes_total{group="chainfire"}'
  const count = meters.counters.find(([name]) => name === series)?.[1] ?? 0
  return [['etcd_server_leader_changes_seen_total', count]]
}

/** Exposes write batch latency as etcd's WAL fsync latency. A batch holds both log and data. */
function fsyncHistogram({ meters }: NodeStats): MetricsSnapshot['histograms'] {
  const batches = meters.histograms.find(([name]) => name === 'plasma_batch_seconds')
  return batches === undefined ? [] : [['etcd_disk_wal_fsync_duration_seconds', batches[1]]]
}

function nodeGauges({ cluster, node, role, version, disk }: NodeStats): Sample[] {
  const labels = `cluster_name="${cluster}",node_name="${node}",role="${role}",version="${version}"`
  return [
    [`plasma_node_info{${labels}}`, 1],
    ['plasma_disk_free_bytes', disk.freeBytes],
    ['plasma_disk_min_free_bytes', disk.minFreeBytes],
  ]
}

function raftGauges({ chainfire, ...node }: NodeStats): Sample[] {
  return [
    ['etcd_server_has_leader', chainfire.leader === undefined ? 0 : 1],
    ['etcd_server_is_leader', chainfire.role === 'leader' ? 1 : 0],
    ['etcd_server_is_learner', chainfire.role === 'learner' ? 1 : 0],
    ['etcd_server_proposals_committed_total', chainfire.commitIndex],
    ['etcd_server_proposals_applied_total', chainfire.appliedIndex],
    ['etcd_server_proposals_pending', Math.max(0, chainfire.lastIndex - chainfire.commitIndex)],
    [`etcd_server_id{server_id="${node.memberId.toString(16)}"}`, 1],
    [`etcd_server_version{server_version="${node.etcdVersion}"}`, 1],
    [`etcd_cluster_version{cluster_version="${node.clusterVersion.replace(/\.0$/, '')}"}`, 1],
    ['plasma_chainfire_term', chainfire.term],
    ['plasma_chainfire_quiescent', chainfire.quiescent ? 1 : 0],
  ]
}

/** Every combination is reported, so that a series drops to 0 rather than disappears. */
function memberGauges({ members }: NodeStats): Sample[] {
  return ['voter', 'learner', 'store'].flatMap((role) =>
    ['added', 'joining', 'active', 'leaving'].map(
      (state): Sample => [
        `plasma_members{role="${role}",state="${state}"}`,
        members.filter((member) => member.role === role && member.state === state).length,
      ],
    ),
  )
}

/** This member's series always exist, so that they drop to 0 rather than disappear. */
function alarmGauges({ chainfire, memberId }: NodeStats): Sample[] {
  const series = (type: string, member: string) =>
    `etcd_debugging_server_alarms{alarm_type="${type}",server_id="${member}"}`
  const own = ['NOSPACE', 'CORRUPT'].map((type): Sample => [series(type, memberId.toString(16)), 0])
  const active = chainfire.alarms.map(({ type, member }): Sample => [series(type, member), 1])
  return [...new Map([...own, ...active])]
}

function storeGauges({ chainfire }: NodeStats): Sample[] {
  return [
    ['etcd_mvcc_db_total_size_in_bytes', chainfire.usedBytes],
    ['etcd_mvcc_db_total_size_in_use_in_bytes', chainfire.usedBytes],
    ['etcd_server_quota_backend_bytes', chainfire.quotaBytes],
    ['etcd_debugging_mvcc_keys_total', chainfire.keys],
    ['etcd_debugging_mvcc_current_revision', chainfire.revision],
    ['etcd_debugging_mvcc_compact_revision', chainfire.compactRevision],
    ['plasma_chainfire_leases', chainfire.leases],
  ]
}

function shardCounters({ shards }: NodeStats): Sample[] {
  return shards.flatMap((shard): Sample[] => [
    [`plasma_shard_turns_total{shard="${shard.shard}"}`, shard.turns],
    [`plasma_shard_inputs_total{shard="${shard.shard}"}`, shard.inputs],
    [`plasma_shard_batches_total{shard="${shard.shard}"}`, shard.batches],
  ])
}

function shardGauges({ shards }: NodeStats): Sample[] {
  return shards.flatMap((shard): Sample[] => [
    [`plasma_shard_actors{shard="${shard.shard}"}`, shard.actors],
    [`plasma_shard_failed_actors{shard="${shard.shard}"}`, shard.failedActors],
    [`plasma_shard_deepest_mailbox{shard="${shard.shard}"}`, shard.deepestMailbox],
    [`plasma_client_connections{shard="${shard.shard}"}`, shard.connections],
  ])
}

function linkCounters({ links }: NodeStats): Sample[] {
  return links.flatMap((link): Sample[] => [
    [`etcd_network_peer_sent_bytes_total{To="${link.name}"}`, link.sentBytes],
    [`etcd_network_peer_received_bytes_total{From="${link.name}"}`, link.receivedBytes],
    [`etcd_network_peer_sent_failures_total{To="${link.name}"}`, link.droppedFrames],
  ])
}

function linkGauges({ node, links }: NodeStats): Sample[] {
  return links.flatMap((link): Sample[] => [
    [`etcd_network_known_peers{Local="${node}",Remote="${link.name}"}`, 1],
    [`etcd_network_active_peers{Local="${node}",Remote="${link.name}"}`, link.connected ? 1 : 0],
    ...pathGauges(link),
  ])
}

function pathGauges({
  name,
  connected,
  path,
  relay = '',
  transport = 'udp',
  rttMs,
}: LinkStats): Sample[] {
  if (!connected) return []
  const info: Sample = [
    `plasma_link_info{To="${name}",path="${path}",relay="${relay}",transport="${transport}"}`,
    1,
  ]
  return rttMs === undefined
    ? [info]
    : [info, [`plasma_link_round_trip_seconds{To="${name}"}`, rttMs / 1000]]
}

export const HELP: Readonly<Record<string, string>> = {
  etcd_server_has_leader: '1 if this node knows a leader, otherwise 0.',
  etcd_server_is_leader: '1 if this node is the leader, otherwise 0.',
  etcd_server_is_learner: '1 if this node is a learner, otherwise 0.',
  etcd_server_leader_changes_seen_total: 'Leader changes seen by this node.',
  etcd_disk_wal_fsync_duration_seconds: 'Time until a write batch is durable.',
  etcd_server_proposals_committed_total: 'The Raft commit index.',
  etcd_server_proposals_applied_total: 'The Raft applied index.',
  etcd_server_proposals_pending: 'Raft log entries that are not committed yet.',
  etcd_server_id: 'The member ID of this node, as a hexadecimal label.',
  plasma_node_info: 'Always 1. The labels describe the node.',
  plasma_findings: 'Problems that this node has found, as plasma status shows them.',
  plasma_disk_free_bytes: 'Free space on the volume of the data directory.',
  plasma_disk_min_free_bytes: 'The free space below which the node rejects writes.',
  plasma_members: 'Members of the cluster by role and state, as this node knows them.',
  etcd_server_version: 'The etcd version that this node is compatible with, as a label.',
  etcd_cluster_version: 'The cluster version, as a label.',
  etcd_server_health_success: 'Health checks that passed.',
  etcd_server_health_failures: 'Health checks that failed.',
  etcd_mvcc_db_total_size_in_bytes:
    "The size of Chainfire's data before compression. It equals the size in use.",
  etcd_mvcc_db_total_size_in_use_in_bytes:
    "The size of Chainfire's data before compression. The quota applies to it.",
  etcd_debugging_server_alarms: '1 while an alarm is active, by type and member ID.',
  plasma_hash_mismatches_total:
    "Hashes of a member's data that differed from another member's. Counted by the leader.",
  etcd_server_quota_backend_bytes: 'The storage quota in bytes; 0 if unlimited.',
  etcd_debugging_mvcc_keys_total: 'Keys in the store.',
  etcd_debugging_mvcc_current_revision: 'The revision of the store.',
  etcd_debugging_mvcc_compact_revision: 'The revision up to which the store is compacted.',
  etcd_network_peer_sent_bytes_total: 'Bytes sent to a peer.',
  etcd_network_peer_received_bytes_total: 'Bytes received from a peer.',
  etcd_network_peer_sent_failures_total:
    'Frames to a peer that were dropped because the link was down or its buffer was full.',
  etcd_network_peer_round_trip_time_seconds: 'Round-trip time to a peer, sampled once a second.',
  etcd_network_known_peers: 'Peers known to this node.',
  etcd_network_active_peers: '1 if this node is connected to the peer, otherwise 0.',
  plasma_link_info:
    'The path of a link that is up, as labels: direct, punched, or relayed by a member.',
  plasma_link_round_trip_seconds: 'Smoothed round-trip time of the packets of a link that is up.',
  grpc_server_started_total: 'RPCs started.',
  grpc_server_handled_total: 'RPCs completed, by status code.',
  grpc_server_handling_seconds:
    'Duration of unary RPCs, including authentication and authorization.',
  grpc_server_msg_received_total: 'Messages received on streams.',
  grpc_server_msg_sent_total: 'Messages sent on streams.',
  plasma_turn_seconds: 'Duration of a shard turn.',
  plasma_event_loop_lag_seconds: "The longest delay of a thread's event loop in each second.",
  plasma_event_loop_lag_max_seconds: "The longest delay of a thread's event loop since it started.",
  plasma_backup_age_seconds:
    'Time since the start of the last good scheduled backup of the cluster; +Inf before the first.',
  plasma_backup_failures_total: 'Scheduled backups that failed.',
  plasma_batch_bytes: 'Size of a synced write batch in bytes.',
  plasma_batch_seconds: 'Time until a write batch is durable.',
  plasma_actor_throws_total: "Exceptions in Plasma's own actors.",
  plasma_shard_crashes_total: 'Crashes of shards.',
  plasma_certificate_expiry_timestamp_seconds:
    "When the node's TLS certificate, or one of its issuers, expires, in Unix time.",
  plasma_shared_settings_checksum:
    'A checksum of the settings that should be the same on all nodes.',
  plasma_leader_changes_total: 'Leader changes seen by this node, by Raft group.',
  plasma_shard_turns_total: 'Turns executed by a shard.',
  plasma_shard_batches_total: 'Write batches synced by a shard.',
  plasma_shard_deepest_mailbox: 'Inputs waiting in the fullest mailbox of a shard.',
  plasma_client_connections: 'Client connections on a thread.',
  plasma_connections_evicted_total:
    'Connections closed to stay within the open file limit, by port: client or http.',
  plasma_requests_evicted_total:
    'Connections and streams ended for unfinished requests or unread responses, by reason: memory or timeout.',
  plasma_log_lines_dropped_total:
    'Log lines dropped because standard output failed or was too slow.',
}
