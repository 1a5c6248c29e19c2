/**
 * The state that the components of a leading placement driver share, and their access to the
 * cluster.
 */

import type { NodeName } from '../../../base/ids.ts'
import type { ClusterState } from '../../../core/flaredb/placement/cluster-state.ts'
import { ClusterView } from '../../../core/flaredb/placement/cluster-view.ts'
import { applyRegionHeartbeat } from '../../../core/flaredb/placement/heartbeats.ts'
import { IdAllocator } from '../../../core/flaredb/placement/id-allocator.ts'
import type { PlacementLimits } from '../../../core/flaredb/placement/limits.ts'
import { deleteDroppedRegions } from '../../../core/flaredb/placement/namespaces.ts'
import { NO_TS } from '../../../core/flaredb/region/timestamps.ts'
import type {
  OperatorStep,
  RegionDescriptor,
  RegionId,
  Timestamp,
} from '../../../core/flaredb/region/types.ts'
import {
  type ActorRef,
  type Caller,
  type Context,
  type MessageOf,
  type Protocol,
  type RequestKind,
  type ResultOf,
  ScopedContext,
  type SenderOf,
} from '../../../runtime/index.ts'
import { SYSTEM } from '../../chainfire/system/names.ts'
import { systemClient } from '../../chainfire/system/requests.ts'
import type { NodeActorDeps } from '../../options.ts'
import { type RegionStatus, regionActor } from '../region/protocol.ts'
import { oracleActor } from '../timestamp-oracle/protocol.ts'
import { StateWriter } from './persistence.ts'
import type { DriverError, DriverRequests } from './protocol.ts'
import { explainRefusal, NO_REPLY } from './refusals.ts'

const ASK_TIMEOUT_MS = 2000

export type DriverRequest<K extends keyof DriverRequests> = MessageOf<DriverRequests, K>
export type DriverCaller<K extends keyof DriverRequests> = SenderOf<DriverRequests, K>
/** The caller of any request. It can only be rejected. */
export type AnyCaller = Caller<never, DriverError>

/** The status that a region's leader returned. */
export type LeaderStatus = RegionStatus & { readonly leader: NodeName }

export function reject(
  caller: AnyCaller,
  reason: DriverError['reason'],
  text: string,
  leader?: NodeName,
): void {
  caller.reject({ reason, text, leader })
}

export function rejectNotLeader(caller: AnyCaller): void {
  reject(caller, 'no-leader', 'this placement driver may have lost its leadership; try again')
}

export function rejectUndetermined(caller: AnyCaller): void {
  const text = 'the placement driver lost its leadership; check whether the change was made'
  reject(caller, 'undetermined', text)
}

export interface LeaderStateOptions {
  readonly term: number
  readonly cluster: ClusterState
  readonly limits: PlacementLimits
  readonly deps: Pick<NodeActorDeps, 'confirmedRoster'>
  /** For writes to the system group. */
  readonly timeoutMs: number
  onWriteFailed(): void
}

export class LeaderState {
  /**
   * Continuations on this context are skipped after `stop`, and end by calling `flush`. Every
   * message handler must call `flush` too.
   */
  readonly context: ScopedContext
  /** The term of the system group. It is the epoch that fences every write and operator step. */
  readonly term: number
  readonly cluster: ClusterState
  readonly ids: IdAllocator
  readonly limits: PlacementLimits
  readonly deps: LeaderStateOptions['deps']
  readonly #writer: StateWriter
  readonly #sinceMs: number
  #stopped = false

  constructor(context: Context, options: LeaderStateOptions) {
    this.context = new ScopedContext(context, () => this.flush())
    this.term = options.term
    this.cluster = options.cluster
    this.ids = new IdAllocator(options.cluster)
    this.limits = options.limits
    this.deps = options.deps
    this.#sinceMs = context.nowMs
    const client = systemClient(this.context, options.timeoutMs)
    this.#writer = new StateWriter(client, options.term, options.onWriteFailed)
    deleteDroppedRegions(options.cluster)
  }

  view(): ClusterView {
    const { nowMs } = this.context
    return new ClusterView(
      this.cluster,
      this.limits,
      { nowMs, sinceMs: this.#sinceMs },
      this.deps.confirmedRoster(),
    )
  }

  /** Starts writing the changes made to `cluster`. */
  flush(): void {
    if (this.#stopped) return
    this.#writer.append(this.cluster.takeChanges())
    this.#writer.flush()
  }

  stop(): void {
    this.#stopped = true
    this.context.close()
    this.#writer.abort()
  }

  /** Calls `onDurable` once all changes made so far are durable, or `onAborted` on `stop`. */
  whenDurable(onDurable: () => void, onAborted?: () => void): void {
    this.#writer.append(this.cluster.takeChanges())
    this.#writer.whenDurable(onDurable, onAborted)
  }

  /** Replies once all changes made so far are durable. */
  reply<Reply>(caller: Caller<Reply, DriverError>, value: NoInfer<Reply>): void {
    this.whenDurable(
      () => caller.reply(value),
      () => rejectUndetermined(caller),
    )
  }

  ask<P extends Protocol, K extends RequestKind<P>>(
    to: ActorRef<P>,
    request: MessageOf<NoInfer<P>, K>,
    onResult: (result: ResultOf<P, K>) => void,
  ): void {
    this.context.ask<P, K>(to, request, { timeoutMs: ASK_TIMEOUT_MS }, onResult)
  }

  /** Yields the first of `count` timestamps, or undefined if the oracle is unavailable. */
  getTimestamp(onTimestamp: (timestamp: Timestamp | undefined) => void, count = 1): void {
    const oracle = oracleActor.ref(this.context.self.node, SYSTEM)
    this.ask(oracle, { kind: 'get-timestamps', count, use: 'once' }, (result) =>
      onTimestamp(result.ok ? result.value.first : undefined),
    )
  }

  /**
   * Fetches a region's status from its leader, and records it like a region heartbeat. Yields
   * undefined, possibly at once, if the leader is unknown, unreachable or has stepped down.
   */
  getStatus(region: RegionId, onStatus: (status: LeaderStatus | undefined) => void): void {
    const leader = this.cluster.regions.get(region)?.leader
    if (leader === undefined) {
      onStatus(undefined)
      return
    }
    this.ask(regionActor.ref(leader, String(region)), { kind: 'status' }, (result) => {
      if (!result.ok || result.value.role !== 'leader') return onStatus(undefined)
      const status = { ...result.value, leader }
      this.#recordStatus(status)
      onStatus(status)
    })
  }

  /** Sends an operator step to a region's leader. Without an error, it is done or in progress. */
  sendStep(
    leader: NodeName,
    { id, epoch }: Pick<RegionDescriptor, 'id' | 'epoch'>,
    order: OperatorStep,
    onResult: (error: string | undefined) => void,
  ): void {
    const to = regionActor.ref(leader, String(id))
    this.ask(to, { kind: 'order', driverEpoch: this.term, epoch, order }, (result) => {
      if (result.ok) onResult(undefined)
      else if (result.reason === 'rejected') onResult(explainRefusal(result.error))
      else onResult(NO_REPLY[result.reason])
    })
  }

  #recordStatus({ descriptor, leader, term, bytes, keys }: LeaderStatus): void {
    const knownRegion = this.cluster.regions.get(descriptor.id)
    const { writes = 0, reads = 0 } = knownRegion ?? {}
    // A status has no lock information. The last heartbeat's stays valid for the same leader and
    // range.
    const isCurrent =
      knownRegion?.leader === leader &&
      knownRegion.term === term &&
      knownRegion.descriptor.epoch.version === descriptor.epoch.version
    const oldestLock = isCurrent ? knownRegion.oldestLock : NO_TS
    const report = { descriptor, term, bytes, keys, writes, reads, busyMs: 0, oldestLock }
    applyRegionHeartbeat(this.cluster, leader, report, this.context.nowMs)
  }
}

/** Runs operator steps: one at a time per region, and only once the operator is durable. */
export class StepRunner {
  readonly #state: LeaderState
  readonly #running = new Set<RegionId>()

  constructor(state: LeaderState) {
    this.#state = state
  }

  /** Does nothing while the region's previous step has not called `done`. */
  run(region: RegionId, step: (done: () => void) => void): void {
    if (this.#running.has(region)) return
    this.#running.add(region)
    this.#state.whenDurable(() => step(() => this.#running.delete(region)))
  }
}
