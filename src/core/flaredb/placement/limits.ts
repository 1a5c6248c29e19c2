/** Scheduling limits of the placement driver. Correctness does not depend on any of them. */

import type { ReplicaSetting } from '../../membership/replication.ts'

export interface PlacementLimits {
  /** A store without a heartbeat for this long receives no new replicas. */
  readonly silentMs: number
  /** The replicas of a store without a heartbeat for this long are replaced. */
  readonly deadMs: number
  /** The number of voters per region, if there are enough stores. */
  readonly replicas: ReplicaSetting
  /**
   * The zone in which the leaders of all Raft groups should be, while it has a voter of theirs that
   * runs.
   */
  readonly leaderZone?: string | undefined
  /** A store with less free space receives no new replicas. */
  readonly minFreeBytes: number
  /** Concurrent moves to or from one running store, and in the whole cluster. */
  readonly maxMovesPerStore: number
  readonly maxMoves: number
  /** A move is cancelled if its learner has not caught up within this time. */
  readonly moveTimeoutMs: number
  /** Regions checked per scheduling round. */
  readonly patrolRegions: number
  /** How long a new leader collects heartbeats before it creates operators. */
  readonly warmUpMs: number
  /** The GC life time: superseded versions are kept for at least this long. */
  readonly keepVersionsMs: number
  /** How often the safe point of garbage collection advances. */
  readonly safePointIntervalMs: number
  readonly merge: MergeLimits
}

/** Limits on automatic region merges. */
export interface MergeLimits {
  readonly enabled: boolean
  /** A region is small if it is below both sizes. */
  readonly bytes: number
  readonly keys: number
  /** A region is hot at this many requests per second. */
  readonly hotRequestRate: number
  /**
   * A region is not merged for this long after it was hot or its range changed: load tends to
   * return, and a manually split region is about to be filled.
   */
  readonly cooldownMs: number
  readonly maxConcurrent: number
}

export const PLACEMENT_LIMITS: PlacementLimits = {
  silentMs: 10_000,
  deadMs: 30 * 60_000,
  replicas: 'auto',
  minFreeBytes: 1024 * 1024 * 1024,
  maxMovesPerStore: 2,
  maxMoves: 16,
  moveTimeoutMs: 30 * 60_000,
  patrolRegions: 200,
  warmUpMs: 5000,
  keepVersionsMs: 10 * 60_000,
  safePointIntervalMs: 60_000,
  merge: {
    enabled: true,
    bytes: 16 * 1024 * 1024,
    keys: 160_000,
    hotRequestRate: 500,
    cooldownMs: 60 * 60_000,
    maxConcurrent: 4,
  },
}
