/**
 * The figures of a node under the names that etcd's dashboards and alerts use, and ours for what etcd has
 * not: made anew for each scrape from what the node tells. Those we cannot know are left out.
 */

import type { MetricsSnapshot } from '../../base/meter-book.ts'
import type { GroupStatus } from '../chainfire/router/chainfire.ts'

/** What a node knows of itself at the moment of a scrape. */
export interface NodeFigures {
  readonly node: string
  readonly etcdVersion: string
  readonly clusterVersion: string
  /** The id by which etcd's clients know this node. */
  readonly memberId: bigint
  readonly chainfire: GroupStatus
  readonly allocatedBytes: number
  readonly inUseBytes: number
  readonly quotaBytes: number
  readonly shards: readonly ShardFigures[]
  readonly links: readonly LinkFigures[]
  /** What the meters of all threads counted. */
  readonly meters: MetricsSnapshot
}

export interface ShardFigures {
  readonly shard: number
  readonly turns: number
  readonly inputs: number
  readonly batches: number
  readonly actors: number
  readonly failedActors: number
  readonly deepestMailbox: number
  readonly connections: number
  /** Where clients are let in by the policy. */
  readonly guard?: GuardFigures | undefined
}

export interface GuardFigures {
  /** As this thread judges by it, and how long ago it was confirmed; undefined: it was not read yet. */
  readonly policy: { readonly revision: number; readonly ageMs: number } | undefined
  /** Records of the audit that are not on disk yet. */
  readonly auditWaiting: number
}

export interface LinkFigures {
  readonly name: string
  readonly connected: boolean
  readonly sentBytes: number
  readonly receivedBytes: number
  readonly droppedFrames: number
}

type Reading = readonly [name: string, value: number]

export function readingsOf(figures: NodeFigures): MetricsSnapshot {
  const { meters } = figures
  return {
    counters: [
      ...meters.counters,
      ...leaderChanges(figures),
      ...shardCounters(figures),
      ...linkCounters(figures),
    ],
    gauges: [
      ...meters.gauges,
      ...raftGauges(figures),
      ...storeGauges(figures),
      ...shardGauges(figures),
      ...guardGauges(figures),
      ...linkGauges(figures),
    ],
    histograms: [...meters.histograms, ...syncs(figures)],
  }
}

/** etcd's name for what this node calls otherwise: changes of the leader of the store's own group. */
function leaderChanges({ meters }: NodeFigures): Reading[] {
  const own = 'plasma_leader_changes_total{group="chainfire"}'
  const seen = meters.counters.find(([name]) => name === own)?.[1] ?? 0
  return [['etcd_server_leader_changes_seen_total', seen]]
}

/** And for the syncing of batches: they are the log and the data at once. */
function syncs({ meters }: NodeFigures): MetricsSnapshot['histograms'] {
  const batches = meters.histograms.find(([name]) => name === 'plasma_batch_seconds')
  return batches === undefined ? [] : [['etcd_disk_wal_fsync_duration_seconds', batches[1]]]
}

function raftGauges({ chainfire, ...node }: NodeFigures): Reading[] {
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

function storeGauges({ chainfire, ...node }: NodeFigures): Reading[] {
  return [
    ['etcd_mvcc_db_total_size_in_bytes', node.allocatedBytes],
    ['etcd_mvcc_db_total_size_in_use_in_bytes', node.inUseBytes],
    ['etcd_server_quota_backend_bytes', node.quotaBytes],
    ['etcd_debugging_mvcc_keys_total', chainfire.keys],
    ['etcd_debugging_mvcc_current_revision', chainfire.revision],
    ['etcd_debugging_mvcc_compact_revision', chainfire.compactRevision],
    ['plasma_chainfire_leases', chainfire.leases],
  ]
}

function shardCounters({ shards }: NodeFigures): Reading[] {
  return shards.flatMap((shard): Reading[] => [
    [`plasma_shard_turns_total{shard="${shard.shard}"}`, shard.turns],
    [`plasma_shard_inputs_total{shard="${shard.shard}"}`, shard.inputs],
    [`plasma_shard_batches_total{shard="${shard.shard}"}`, shard.batches],
  ])
}

function shardGauges({ shards }: NodeFigures): Reading[] {
  return shards.flatMap((shard): Reading[] => [
    [`plasma_shard_actors{shard="${shard.shard}"}`, shard.actors],
    [`plasma_shard_failed_actors{shard="${shard.shard}"}`, shard.failedActors],
    [`plasma_shard_deepest_mailbox{shard="${shard.shard}"}`, shard.deepestMailbox],
    [`plasma_client_connections{shard="${shard.shard}"}`, shard.connections],
  ])
}

function guardGauges({ shards }: NodeFigures): Reading[] {
  return shards.flatMap(({ shard, guard }): Reading[] => {
    if (guard === undefined) return []
    const { auditWaiting, policy } = guard
    const waiting: Reading = [`plasma_audit_waiting{shard="${shard}"}`, auditWaiting]
    if (policy === undefined) return [waiting]
    return [
      waiting,
      [`plasma_iam_policy_revision{shard="${shard}"}`, policy.revision],
      [`plasma_iam_policy_age_seconds{shard="${shard}"}`, policy.ageMs / 1000],
    ]
  })
}

function linkCounters({ links }: NodeFigures): Reading[] {
  return links.flatMap((link): Reading[] => [
    [`etcd_network_peer_sent_bytes_total{To="${link.name}"}`, link.sentBytes],
    [`etcd_network_peer_received_bytes_total{From="${link.name}"}`, link.receivedBytes],
    [`etcd_network_peer_sent_failures_total{To="${link.name}"}`, link.droppedFrames],
  ])
}

function linkGauges({ node, links }: NodeFigures): Reading[] {
  return links.flatMap((link): Reading[] => [
    [`etcd_network_known_peers{Local="${node}",Remote="${link.name}"}`, 1],
    [`etcd_network_active_peers{Local="${node}",Remote="${link.name}"}`, link.connected ? 1 : 0],
  ])
}

export const HELP: Readonly<Record<string, string>> = {
  etcd_server_has_leader: 'Whether this node knows a leader: 1 or 0.',
  etcd_server_is_leader: 'Whether this node leads: 1 or 0.',
  etcd_server_is_learner: 'Whether this node only learns: 1 or 0.',
  etcd_server_leader_changes_seen_total: 'Times this node learned of another leader.',
  etcd_disk_wal_fsync_duration_seconds: 'How long a batch took to be on disk.',
  etcd_server_proposals_committed_total: 'The commit index of the log.',
  etcd_server_proposals_applied_total: 'The applied index of the log.',
  etcd_server_proposals_pending: 'Entries in the log that are not committed yet.',
  etcd_server_id: 'This node’s id, in hex, as a label.',
  etcd_server_version: 'The version of etcd whose behaviour is shown, as a label.',
  etcd_cluster_version: 'The version that all nodes agree on, as a label.',
  etcd_server_health_success: 'Health checks that passed.',
  etcd_server_health_failures: 'Health checks that failed.',
  etcd_server_client_requests_total:
    'Calls of etcd’s services by kind and API version of the client.',
  etcd_mvcc_db_total_size_in_bytes: 'Bytes on disk.',
  etcd_mvcc_db_total_size_in_use_in_bytes: 'Bytes on disk that hold live data.',
  etcd_server_quota_backend_bytes: 'Bytes the store may take; 0 for no limit.',
  etcd_debugging_mvcc_keys_total: 'Keys in the store.',
  etcd_debugging_mvcc_current_revision: 'The revision of the store.',
  etcd_debugging_mvcc_compact_revision: 'The revision up to which the store is compacted.',
  etcd_network_peer_sent_bytes_total: 'Bytes sent to a peer.',
  etcd_network_peer_received_bytes_total: 'Bytes received from a peer.',
  etcd_network_peer_sent_failures_total: 'Frames for a peer that found no connection or no room.',
  etcd_network_peer_round_trip_time_seconds: 'How long a peer took to answer, once a second.',
  etcd_network_known_peers: 'Peers this node knows of.',
  etcd_network_active_peers: 'Peers this node is connected to: 1 or 0.',
  grpc_server_started_total: 'Calls begun.',
  grpc_server_handled_total: 'Calls ended, by code.',
  grpc_server_handling_seconds: 'How long calls with one answer took, gate and all.',
  grpc_server_msg_received_total: 'Messages received on streams.',
  grpc_server_msg_sent_total: 'Messages sent on streams.',
  plasma_turn_seconds: 'How long a shard’s turn took.',
  plasma_batch_bytes: 'Bytes of a synced batch.',
  plasma_batch_seconds: 'How long a batch took to be on disk.',
  plasma_region_stamp_seconds: 'How long the oracle took to stamp the writes of a turn.',
  plasma_region_commit_seconds:
    'How long an entry of a region took from its proposal until it was applied.',
  plasma_region_snapshots_total: 'Snapshots that took the place of a region on this node.',
  plasma_store_regions: 'Regions with a peer on this node.',
  plasma_store_leaders: 'Regions led by this node.',
  plasma_store_region_bytes: 'Bytes of all versions of the regions on this node, about.',
  plasma_tso_timestamps_total: 'Timestamps given by this node while its oracle leads.',
  plasma_clock_offset_seconds: "This node's system date minus cluster time.",
  plasma_tso_extensions_total: 'Times the oracle moved the end of its window on disk.',
  plasma_audit_records_total: 'Records noted in this node’s audit.',
  plasma_audit_refused_total: 'Records that found no room on disk when they came; they come again.',
  plasma_audit_waiting: 'Records of a thread that are not on disk yet.',
  plasma_iam_decisions_total:
    'Requests by what became of them at the gate: allowed, denied, unproven, unavailable.',
  plasma_iam_decision_seconds: 'How long the gate took for a request, proof and policy together.',
  plasma_iam_policy_revision: 'The revision of the policy by which a thread judges.',
  plasma_iam_policy_age_seconds: 'How long ago a thread heard that its policy is the newest.',
  plasma_iam_tokens_total: 'Tokens issued, refreshed, exchanged and revoked, or not, by outcome.',
  plasma_iam_token_checks_total:
    'Access tokens shown, by how they were known: by memory, or by their signature, which takes longer.',
  plasma_iam_callers_refused_total: 'Callers and logins that did not prove who they are.',
  plasma_iam_calls_held_back_total:
    'Calls that were allowed and told to wait, because their caller has too many.',
  plasma_iam_logins_held_back_total:
    'Failed logins that were told to wait, because too many from there had failed.',
  plasma_audit_removed_total: 'Old records removed to keep the audit within its size.',
  plasma_audit_changes_damaged_total:
    'Times that the chain of administrative changes was not what this node had signed: an alarm.',
  plasma_audit_checkpoints_unpublished_total:
    'Signed words of the audit that no member of group system took; the next one says more.',
  plasma_flare_requests_total: 'Calls of FlareDB by namespace, method and how they ended.',
  plasma_flare_namespace_regions: 'Regions of a namespace; set where the driver drives.',
  plasma_flare_namespace_bytes:
    'Bytes of all versions in a namespace, about; set where the driver drives.',
  plasma_flare_namespace_keys: 'Versions in a namespace, about; set where the driver drives.',
  plasma_flare_namespace_max_bytes: 'What a namespace may hold; 0 for no limit.',
  plasma_flare_namespace_max_keys: 'Versions that a namespace may hold; 0 for no limit.',
  plasma_placement_stores: 'Stores the driver knows; set where it drives.',
  plasma_placement_regions: 'Regions the driver knows; set where it drives.',
  plasma_placement_safe_point_age_ms:
    'How far the safe point trails the oracle; more than versions are kept: held by a service, a lock, or a region that is not heard.',
  plasma_placement_safe_point_silent:
    'Regions of which nobody can tell how old their oldest lock is: the safe point waits for them.',
  plasma_placement_moves: 'Moves of replicas under way; set where the driver drives.',
  plasma_placement_moves_total: 'Moves begun, by the rule that wanted them.',
  plasma_leader_changes_total: 'Times this node learned of another leader of a group.',
  plasma_shard_turns_total: 'Turns a shard has taken.',
  plasma_shard_batches_total: 'Synced batches a shard has written.',
  plasma_shard_deepest_mailbox: 'Inputs waiting in the fullest mailbox of a shard.',
  plasma_client_connections: 'Client connections on a thread.',
  plasma_connections_evicted_total:
    'Connections closed to stay within the open file limit, by port: client or http.',
  plasma_log_lines_dropped_total:
    'Log lines dropped because standard output failed or was too slow.',
}
