/** The interfaces between a FlareDB client, its operations and the run. */

import type { Outcome } from '../../../src/api/flaredb/router/outcome.ts'
import type { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import type { PeerId } from '../../../src/base/ids.ts'
import {
  type RegionDescriptor,
  type ResultRow,
  type Timestamp,
  timestamp,
} from '../../../src/core/flaredb/region/types.ts'
import { keyText } from '../../engine/checkers/timeline.ts'
import type { FlareOperation, WorkloadSpec } from '../../engine/faults/schedule.ts'
import type { ShardTarget } from '../../engine/simulation.ts'
import type { RandomStream } from '../../engine/world/random.ts'
import type { Scheduler } from '../../engine/world/scheduler.ts'
import type { FaultyCaller, RequestObserver } from './faulty-caller.ts'
import type { FlareCall, ObservedRow } from './history.ts'
import type { KeySpace } from './keys.ts'

/** State shared by all clients of a run. */
export interface FlareContext {
  readonly scheduler: Scheduler
  readonly calls: FlareCall[]
  readonly observeRequest: RequestObserver
  readonly keys: KeySpace
  readonly mix: FlareMix
  /** Approximate think time between a response and the next call. */
  readonly thinkTimeUs: number
  /**
   * If set, half of the responses to session writes are discarded and the write is retried within
   * this time.
   */
  readonly lostResponseRetryUs: number | undefined
  /** Returns undefined if no node is running. */
  connect(random: RandomStream): ShardTarget | undefined
  /** Consumes one operation from the run's budget. Returns false once the workload is over. */
  takeOperation(): boolean
  /** Whether the workload is paused. */
  isIdle(): boolean
  readonly stale: {
    /** Returns a stale epoch of a region, and the node that currently serves the region. */
    region(random: RandomStream): StaleRegion | undefined
    /** Returns a destroyed peer with a descriptor that still lists it. */
    peer(random: RandomStream): StalePeer | undefined
  }
}

export interface StaleRegion {
  readonly region: number
  readonly version: number
  readonly confVer: number
  readonly node: string
  readonly key: string
}

export interface StalePeer {
  readonly descriptor: RegionDescriptor
  readonly peer: PeerId
}

export interface Connection extends ShardTarget {
  readonly external: FaultyCaller
  readonly router: FlareRouter
}

export interface ClientHandle {
  readonly context: FlareContext
  readonly random: RandomStream
  readonly connection: Connection | undefined
  /** The call that is waiting for a response. */
  readonly pending: FlareCall | undefined
  /** Number of retries of the pending call. */
  readonly retries: number
  /** The last version that this client saw of each key, or 0 if the key did not exist. */
  readonly knownVersions: Map<string, bigint>
  /** Returns a value that is unique within the run. */
  uniqueValue(): string
  newCall(): Pick<FlareCall, 'client' | 'node' | 'invokeUs' | 'returnUs'>
  begin(call: FlareCall): void
  /** Sets the function that resends the pending call after a reconnect. */
  setRetry(send: () => void): void
  /** Makes the next call an immediate read of these keys. */
  readNext(keys: readonly string[]): void
  /** Clears the pending call without scheduling the next, because the caller starts one itself. */
  clearPending(): void
  onResponse(result: Outcome<unknown>): void
  end(): void
  scheduleNext(delayUs: number): void
}

export const RECONNECT_US = 150_000

export const toTimestamp = (value: bigint | undefined): Timestamp | undefined =>
  value === undefined ? undefined : timestamp(value)

export const toObservedRow = ({ key, value, version }: ResultRow): ObservedRow => ({
  key: keyText(key),
  value: keyText(value),
  version,
})

/** Operation weights. Each seed disables a random subset of the operations. Only a schedule's `mix` has `mismatch` and `get-account`. */
const FLARE_OPERATIONS = {
  put: 16,
  get: 12,
  'compare-and-set': 8,
  delete: 3,
  'get-past': 4,
  scan: 2,
  'scan-past': 2,
  sum: 4,
  transfer: 14,
  append: 14,
  timestamps: 3,
  stale: 3,
} as const satisfies Record<Exclude<FlareOperation, 'mismatch' | 'get-account'>, number>

interface FlareMix {
  pick(random: RandomStream): FlareOperation
  /** Returns the delay of a client's next request. */
  delayMs(random: RandomStream): number
}

/** One in this many requests is delayed, or none for 0. */
const DELAY_ONE_IN = [0, 0, 40, 12]
const DELAYS_MS = [2, 5, 10, 30, 100, 400, 1500, 5000]

/** Operations that no seed disables. */
const ALWAYS_ENABLED: readonly FlareOperation[] = ['put', 'get', 'transfer']

export function generateFlareMix(random: RandomStream): FlareMix {
  const table: FlareOperation[] = []
  for (const [name, weight] of Object.entries(FLARE_OPERATIONS) as [FlareOperation, number][]) {
    const disabled = random.below(7) === 0 && !ALWAYS_ENABLED.includes(name)
    for (let i = 0; i < weight && !disabled; i++) table.push(name)
  }
  const oneIn = random.pick(DELAY_ONE_IN)
  const isDelayed = (stream: RandomStream): boolean => oneIn > 0 && stream.below(oneIn) === 0
  return {
    pick: (stream) => stream.pick(table),
    delayMs: (stream) => (isDelayed(stream) ? stream.pick(DELAYS_MS) : 0),
  }
}

/** Replaces the parts of a generated mix that the schedule sets itself. */
export function overrideMix(generated: FlareMix, { mix, late }: WorkloadSpec): FlareMix {
  return {
    pick: (stream) => (mix === undefined ? generated.pick(stream) : stream.pick(mix)),
    delayMs(stream) {
      if (late === undefined) return generated.delayMs(stream)
      return stream.below(1_000_000) < late.ppm ? Math.ceil(stream.between(...late.byUs) / 1000) : 0
    },
  }
}
