/** The cluster's metadata in the etcd API: member IDs, response headers and versions. */

import { nodeName } from '../../base/ids.ts'
import { memberNamed, type Roster } from '../../core/membership/roster.ts'
import { Code, Status } from '../../rpc/grpc/status.ts'
import type { ResponseHeader } from '../../rpc/proto/etcdserverpb/header.ts'
import type { MembershipDeps } from '../membership/deps.ts'
import type { Header } from './router/chainfire.ts'

/** Supplied by the node. The IDs must be cheap to read, because every response header has them. */
export interface Membership extends MembershipDeps {
  readonly clusterId: bigint
  /** This node's member ID. Both IDs are 0 until the node has a cluster. */
  readonly memberId: bigint
}

/** The member ID of a node, or 0 if there is none. */
export function memberIdOf(roster: Roster | undefined, node: string | undefined): bigint {
  const member = roster && node ? memberNamed(roster, nodeName(node)) : undefined
  return member === undefined ? 0n : BigInt(`0x${member.id}`)
}

const NO_REPLICA = new Status(
  Code.UNAVAILABLE,
  'etcdserver: this node has the role "store" and holds no keys; connect to a voter or a learner',
)

/**
 * Returns an error if this node is a store. A call that waits for keys to change needs this check, because on a store it
 * would wait for ever, and its client would never try another node.
 */
export function checkReplica(membership: Pick<Membership, 'node' | 'roster'>): Status | undefined {
  const roster = membership.roster()
  return roster && memberNamed(roster, membership.node)?.role === 'store' ? NO_REPLICA : undefined
}

export function headerOf({ clusterId, memberId }: Membership, header: Header): ResponseHeader {
  return {
    clusterId,
    memberId,
    revision: BigInt(header.revision),
    raftTerm: BigInt(header.term),
  }
}

/** The etcd version that the API reports. Clients use it to detect features. */
export const ETCD_VERSION = '3.6.5'
export const CLUSTER_VERSION = '3.6.0'
export const STORAGE_VERSION = '3.6.0'
