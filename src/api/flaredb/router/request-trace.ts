/** The trace of one call, for the slow-request log, per-namespace metrics and routing hints. */

import type { NodeName } from '../../../base/ids.ts'
import type { RegionId } from '../../../core/flaredb/region/types.ts'
import { LEADER_HINT } from '../../../formats/leader-hint.ts'
import type { Backoff } from '../../backoff.ts'

const MAX_TRACED_REGIONS = 16

export type TracedBackoff = Backoff<RequestTrace>

export class RequestTrace {
  // Arrays, because every call has a trace and sets would dominate its cost.
  readonly #namespaces: string[] = []
  readonly #regions: RegionId[] = []
  readonly #wantsLeaderHint: boolean
  #requests = 0
  #leaderHint: string | undefined
  #backoffs = 0
  #backoffMs = 0

  /** @param wantsLeaderHint The client routes requests to region leaders itself. */
  constructor(wantsLeaderHint = false) {
    this.#wantsLeaderHint = wantsLeaderHint
  }

  /** The first existing namespace that the call used. */
  get namespace(): string | undefined {
    return this.#namespaces[0]
  }

  /** Response metadata that names the leader, if the call was one request to another node. */
  get metadata(): Readonly<Record<string, string>> | undefined {
    const hint = this.#leaderHint
    if (!this.#wantsLeaderHint || this.#requests !== 1 || hint === undefined) return undefined
    return { [LEADER_HINT]: hint }
  }

  recordNamespace(namespace: string): void {
    if (!this.#namespaces.includes(namespace)) this.#namespaces.push(namespace)
  }

  recordRequest(region: RegionId): void {
    this.#requests += 1
    if (this.#regions.length < MAX_TRACED_REGIONS && !this.#regions.includes(region)) {
      this.#regions.push(region)
    }
  }

  recordRemoteLeader(region: RegionId, leader: NodeName): void {
    this.#leaderHint = `${region} ${leader}`
  }

  recordBackoff(delayMs: number): void {
    this.#backoffs += 1
    this.#backoffMs += delayMs
  }

  /** Adds the trace of a batch that this call was part of. */
  merge(batch: RequestTrace): void {
    for (const region of batch.#regions) this.recordRequest(region)
    this.#leaderHint = batch.#leaderHint ?? this.#leaderHint
  }

  /** Log fields, without keys or values. `requests` counts requests to regions. */
  fields(): object {
    return {
      namespace: this.#namespaces.join(' ') || undefined,
      regions: this.#regions,
      requests: this.#requests,
      backoffs: this.#backoffs,
      backoffMs: Math.round(this.#backoffMs),
    }
  }
}
