/**
 * Advances the GC safe point by the oracle's time, and maintains service safe points as PD does.
 */

import {
  advanceSafePoint,
  LockFloors,
  retentionStart,
  updateServiceSafePoint,
} from '../../../core/flaredb/placement/safe-point.ts'
import { physicalMs } from '../../../core/flaredb/region/timestamps.ts'
import type { Timestamp } from '../../../core/flaredb/region/types.ts'
import {
  type DriverCaller,
  type DriverRequest,
  type LeaderState,
  reject,
  rejectNotLeader,
} from './leader-state.ts'

/** Applies while regions without a recent heartbeat hold the safe point back. */
const RETRY_INTERVAL_MS = 5000

interface Update {
  readonly request: DriverRequest<'update-service-safe-point'>
  readonly caller: DriverCaller<'update-service-safe-point'>
}

export class GcSafePoint {
  readonly #state: LeaderState
  #published: Timestamp
  #nextAdvanceMs = 0
  /** Updates that wait for a timestamp. */
  readonly #pending: Update[] = []
  #fetching = false
  readonly #lockFloors = new LockFloors()

  constructor(state: LeaderState) {
    this.#state = state
    this.#published = state.cluster.safePoint.safePoint
  }

  /** The highest durable safe point. Stores never receive a higher one. */
  get published(): Timestamp {
    return this.#published
  }

  tick(): void {
    const { context, cluster, limits } = this.#state
    if (context.nowMs < this.#nextAdvanceMs || cluster.regions.size === 0) return
    this.#nextAdvanceMs = context.nowMs + limits.safePointIntervalMs
    this.#fetchTimestamp()
  }

  update(request: Update['request'], caller: Update['caller']): void {
    if (request.service === '') {
      this.#reply(caller)
      return
    }
    this.#pending.push({ request, caller })
    this.#fetchTimestamp()
  }

  stop(): void {
    for (const { caller } of this.#pending.splice(0)) rejectNotLeader(caller)
    // An alert takes the highest value of all nodes, so a former leader's must not remain.
    for (const name of ['age_ms', 'silent'])
      this.#state.context.meter.gauge(`plasma_placement_safe_point_${name}`, 0)
  }

  #fetchTimestamp(): void {
    if (this.#fetching) return
    this.#fetching = true
    this.#state.getTimestamp((now) => {
      this.#fetching = false
      for (const update of this.#pending.splice(0)) {
        if (now !== undefined) this.#apply(update, physicalMs(now))
        else reject(update.caller, 'no-leader', 'the timestamp oracle is unavailable; try again')
      }
      if (now !== undefined) this.#advance(now)
    })
  }

  #apply({ request: { service, serviceSafePoint, ttlMs }, caller }: Update, nowMs: number): void {
    const { cluster } = this.#state
    const untilMs = ttlMs === 0 ? 0 : nowMs + ttlMs
    const record = updateServiceSafePoint(cluster.safePoint, {
      service,
      ts: serviceSafePoint,
      untilMs,
    })
    if (record !== undefined) cluster.put({ type: 'safe-point', value: record })
    this.#reply(caller)
  }

  #reply(caller: Update['caller']): void {
    this.#state.reply(caller, { safePoint: this.#state.cluster.safePoint.safePoint })
  }

  #advance(now: Timestamp): void {
    const { cluster, limits, context } = this.#state
    const previous = cluster.safePoint
    const target = retentionStart(now, limits.keepVersionsMs)
    const { oldest: oldestLock, unknown } = this.#lockFloors.update(this.#state.view(), target)
    if (unknown > 0) {
      this.#nextAdvanceMs = Math.min(this.#nextAdvanceMs, context.nowMs + RETRY_INTERVAL_MS)
    }
    const advanced = advanceSafePoint(previous, now, { keepMs: limits.keepVersionsMs, oldestLock })
    const ageMs = physicalMs(now) - physicalMs(advanced.safePoint)
    context.meter.gauge('plasma_placement_safe_point_age_ms', ageMs)
    context.meter.gauge('plasma_placement_safe_point_silent', unknown)
    if (
      advanced.safePoint === previous.safePoint &&
      advanced.services.length === previous.services.length
    )
      return
    cluster.put({ type: 'safe-point', value: advanced })
    this.#state.whenDurable(() => {
      if (advanced.safePoint > this.#published) this.#published = advanced.safePoint
    })
  }
}
