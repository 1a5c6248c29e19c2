/** The cluster's metadata in the etcd API: members, member IDs, response headers and versions. */

import { createHash } from 'node:crypto'
import type { ResponseHeader } from '../../rpc/proto/etcdserverpb/header.ts'
import type { Header } from './router/chainfire.ts'

/** An entry of etcd's member list. */
export interface Member {
  readonly id: bigint
  readonly name: string
  readonly peerUrls: readonly string[]
  /** In the form `http://host:port`. */
  readonly clientUrls: readonly string[]
  readonly learner: boolean
}

/** Disk usage of this node. */
export interface StorageSizes {
  readonly allocatedBytes: number
  readonly inUseBytes: number
  /** 0 if no quota is set. */
  readonly quotaBytes: number
}

/**
 * The current membership, supplied by the node. It must be cheap: every response header reads it.
 */
export interface Membership {
  readonly clusterId: bigint
  /** This node's member ID. */
  readonly memberId: bigint
  members(): readonly Member[]
  /** Returns the member ID of a node. */
  idOf(name: string): bigint | undefined
  sizes(): StorageSizes
}

/** Derives etcd's 64-bit member ID from the names. It is never 0, which means no member. */
export const memberId = (cluster: string, node: string): bigint =>
  idOf(`member\0${cluster}\0${node}`)

function idOf(text: string): bigint {
  const id = createHash('sha256').update(text).digest().readBigUInt64BE()
  return id === 0n ? 1n : id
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
