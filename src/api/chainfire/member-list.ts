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
