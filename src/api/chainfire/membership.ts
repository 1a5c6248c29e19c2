/** The cluster's metadata in the etcd API: member IDs, response headers and versions. */

import { nodeName } from '../../base/ids.ts'
import { memberNamed, type Roster } from '../../core/membership/roster.ts'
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
