/** The placement driver's durable records. A new leader needs nothing else to continue. */

import type { NodeName, PeerId } from '../../../base/ids.ts'
import type {
  Namespace,
  NamespaceId,
  NamespaceMode,
  RegionDescriptor,
  RegionId,
  RegionPeer,
  Timestamp,
} from '../region/types.ts'
import type { NamespaceQuota, StoreLabel, StoreState } from './types.ts'

/** A store is identified by its node's name and the incarnation of its data directory. */
export interface StoreRecord {
  readonly name: NodeName
  readonly incarnation: string
  /** Earlier incarnations of this node. Their heartbeats are rejected. */
  readonly formerIncarnations: readonly string[]
  readonly state: StoreState
  readonly labels: readonly StoreLabel[]
}

export interface NamespaceRecord {
  readonly namespace: Namespace
  readonly quota: NamespaceQuota
  readonly change: ModeChangeRecord | undefined
}

/** A mode change in progress. Each region tracks its own progress within a phase. */
export interface ModeChangeRecord {
  readonly to: NamespaceMode
  /** The new mode epoch. */
  readonly epoch: number
  /** Regions are sealed, and then either converted, which cannot be cancelled, or unsealed. */
  readonly phase: 'seal' | 'convert' | 'unseal'
}

/** The lowest IDs that have never been reserved. */
export interface IdsRecord {
  /** Shared by regions and peers. */
  readonly next: number
  readonly nextNamespace: number
}

/** A namespace's first region, and the stores that have yet to create their peer of it. */
export interface BootstrapRecord {
  readonly descriptor: RegionDescriptor
  readonly pending: readonly NodeName[]
}

/** A replica move. Its progress is evident from the region's descriptor. */
export interface MoveRecord {
  readonly region: RegionId
  /** The rule that proposed the move. */
  readonly rule: string
  readonly reason: string
  /** Undefined if the move only removes a peer. */
  readonly add: PeerToAdd | undefined
  /** Undefined if the move only adds a peer. */
  readonly remove: PeerId | undefined
  /** Cluster time at the start. It is used only for the timeout. */
  readonly sinceMs: number
}

interface PeerToAdd {
  readonly peer: PeerId
  readonly store: NodeName
  readonly incarnation: string
}

/** A merge of a region into an adjacent one. Both regions' leaders report its progress. */
export interface MergeRecord {
  readonly source: RegionId
  readonly target: RegionId
  readonly rule: string
  readonly reason: string
  /** Cluster time at the start. */
  readonly sinceMs: number
  /** Set once the merge has committed. */
  readonly cleanup: MergeCleanup | undefined
}

interface MergeCleanup {
  /** The source's descriptor when it was sealed. */
  readonly source: RegionDescriptor
  /** The peers whose stores have yet to confirm their destruction. */
  readonly pending: readonly RegionPeer[]
}

/** A region that was merged away, or that a recovery discarded. Any peer of it that reappears is destroyed. */
export interface MergedRecord {
  readonly namespace: NamespaceId
}

/** A service safe point: `service` needs the versions from `ts` on, until oracle time `untilMs`. */
export interface ServiceSafePoint {
  readonly service: string
  readonly ts: Timestamp
  readonly untilMs: number
}

export interface SafePointRecord {
  /** Never decreases. */
  readonly safePoint: Timestamp
  readonly services: readonly ServiceSafePoint[]
}

/** An operator's request to recover the regions that have lost their quorum. */
export interface RecoveryRecord {
  /** Key ranges without a surviving replica get an empty region. */
  readonly recreate: boolean
}

/** A write of one record. An undefined value deletes it. */
export type StateChange =
  | { readonly type: 'store'; readonly id: NodeName; readonly value: StoreRecord | undefined }
  | { readonly type: 'namespace'; readonly id: string; readonly value: NamespaceRecord | undefined }
  | { readonly type: 'region'; readonly id: RegionId; readonly value: RegionDescriptor | undefined }
  | {
      readonly type: 'bootstrap'
      readonly id: RegionId
      readonly value: BootstrapRecord | undefined
    }
  | { readonly type: 'move'; readonly id: RegionId; readonly value: MoveRecord | undefined }
  | { readonly type: 'merge'; readonly id: RegionId; readonly value: MergeRecord | undefined }
  | { readonly type: 'merged'; readonly id: RegionId; readonly value: MergedRecord | undefined }
  | { readonly type: 'recovery'; readonly value: RecoveryRecord | undefined }
  | { readonly type: 'ids'; readonly value: IdsRecord }
  | { readonly type: 'safe-point'; readonly value: SafePointRecord }
