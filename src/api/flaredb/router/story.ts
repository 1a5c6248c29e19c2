/** What one call met on its way: told in the log if it turns out slow, and counted by its namespace. */

import type { NodeName } from '../../../base/ids.ts'
import type { RegionId } from '../../../core/region/types.ts'
import { LEADER_TOLD } from '../../../wire/flare-routes.ts'

/** Of a scan over everything, or a large batch, the first will do. */
const REGIONS_TOLD = 16

export class Story {
  /** Few: each call has a story, and a set costs more than all else in it. */
  readonly #namespaces: string[] = []
  readonly #regions: RegionId[] = []
  readonly #tellsLeader: boolean
  #asked = 0
  #leader: string | undefined
  #pauses = 0
  #pausedMs = 0

  /** `tellsLeader`: the client can route, and wants to know whom it had better ask. */
  constructor(tellsLeader = false) {
    this.#tellsLeader = tellsLeader
  }

  /** One that there is; of a transaction the first. */
  get namespace(): string | undefined {
    return this.#namespaces[0]
  }

  in(namespace: string): void {
    if (!this.#namespaces.includes(namespace)) this.#namespaces.push(namespace)
  }

  asks(region: RegionId): void {
    this.#asked += 1
    if (this.#regions.length < REGIONS_TOLD && !this.#regions.includes(region)) {
      this.#regions.push(region)
    }
  }

  /** Went with others, whose story is this one's. */
  shares(other: Story): void {
    for (const region of other.#regions) this.asks(region)
    this.#leader = other.#leader ?? this.#leader
  }

  /** Another node had the answer. */
  forwarded(region: RegionId, to: NodeName): void {
    this.#leader = `${region} ${to}`
  }

  /** Told beside the answer, should the whole call have been for one region that is led elsewhere. */
  get metadata(): Readonly<Record<string, string>> | undefined {
    if (!this.#tellsLeader || this.#asked !== 1 || this.#leader === undefined) return undefined
    return { [LEADER_TOLD]: this.#leader }
  }

  pauses(ms: number): void {
    this.#pauses += 1
    this.#pausedMs += ms
  }

  /** Names and numbers; no keys, no values. */
  fields(): object {
    return {
      namespace: this.#namespaces.join(' ') || undefined,
      regions: this.#regions,
      asked: this.#asked,
      pauses: this.#pauses,
      pausedMs: Math.round(this.#pausedMs),
    }
  }
}
