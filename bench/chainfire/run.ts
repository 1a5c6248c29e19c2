/**
 * `npm run bench -- chainfire`. Both clusters run side by side and each workload is measured on
 * them back to back, in alternating order, so that background load affects both equally.
 */

import { type Contender, leaderFirst, type Member, startEtcd, startPlasma } from '../contenders.ts'
import { Loads } from '../load/load-process.ts'
import { countSyncs } from '../processes.ts'
import { measureRow, type Place, type Row } from './measure.ts'
import { type Part, plansOf, type RowPlan, warmUpOf } from './plan.ts'

export interface ChainfireOptions {
  /** Also measure etcd. */
  readonly vsEtcd: boolean
  readonly parts: readonly Part[]
  /** Multiplier for the request counts. */
  readonly scale: number
  /** Number of times to repeat all workloads. */
  readonly rounds: number
  /** Config overrides, `key=value`. */
  readonly sets: readonly string[]
  /** Called as each result becomes available. */
  readonly onRow: (row: Row) => void
}

export interface Measured {
  /** The rows of each round. */
  readonly rounds: readonly (readonly Row[])[]
  /** Each leader's fsync calls per 10,000 puts at 100×10. Empty if strace cannot attach. */
  readonly syncs: Readonly<Record<string, number>>
}

export async function measureChainfire(options: ChainfireOptions): Promise<Measured> {
  const { parts, sets, vsEtcd } = options
  const rounds = Array.from({ length: options.rounds }, (): Row[] => [])
  const syncs: Record<string, number> = {}
  const loads = new Loads()
  try {
    // TLS is configured per port, so the TLS workloads need separate clusters.
    for (const secure of [false, true]) {
      const these = parts.filter((part) => (part === 'tls') === secure)
      if (these.length === 0) continue
      const contenders: Contender[] = []
      try {
        if (vsEtcd) contenders.push(await startEtcd(secure))
        contenders.push(await startPlasma(sets, secure))
        const field = new Field(contenders, loads, options)
        for (const rows of rounds) {
          for (const part of these) rows.push(...(await field.run(part)))
          field.turn()
        }
        if (these.includes('leader')) Object.assign(syncs, await field.syncs())
      } finally {
        for (const contender of contenders) await contender.stop()
      }
    }
  } finally {
    loads.end()
  }
  return { rounds, syncs }
}

/** Runs workloads on the clusters, warming up each node once. */
class Field {
  #contenders: readonly Contender[]
  readonly #loads: Loads
  readonly #options: ChainfireOptions
  readonly #warm = new Set<string>()

  constructor(contenders: readonly Contender[], loads: Loads, options: ChainfireOptions) {
    this.#contenders = contenders
    this.#loads = loads
    this.#options = options
  }

  async run(part: Part): Promise<Row[]> {
    const rows: Row[] = []
    const places = await Promise.all(this.#contenders.map((each) => this.#placeOf(each, part)))
    for (const place of places) await this.#warmUp(place)
    for (const plan of plansOf(part, this.#options.scale)) {
      for (const place of places) {
        const row = await measureRow(place, plan)
        rows.push(row)
        this.#options.onRow(row)
      }
      places.reverse()
    }
    return rows
  }

  /** Reverses the order in which the clusters are measured. */
  turn(): void {
    this.#contenders = this.#contenders.toReversed()
  }

  async syncs(): Promise<Record<string, number>> {
    const counts: Record<string, number> = {}
    const busiest = plansOf('leader', 1).find(({ name }) => name === 'put 100×10') as RowPlan
    for (const contender of this.#contenders) {
      const place = await this.#placeOf(contender, 'leader')
      const calls = await countSyncs([place.target.pid], async () => {
        await measureRow(place, { ...busiest, requests: SYNCED_PUTS })
      })
      if (calls !== undefined) counts[contender.name] = calls
    }
    return counts
  }

  async #placeOf(contender: Contender, part: Part): Promise<Place> {
    const target = (await leaderFirst(contender))[part === 'follower' ? 1 : 0] as Member
    return { contender, part, target, loads: this.#loads }
  }

  async #warmUp(place: Place): Promise<void> {
    for (const plan of warmUpOf(place.part)) {
      const warmth = `${place.target.endpoint} ${plan.name}`
      if (this.#warm.has(warmth)) continue
      this.#warm.add(warmth)
      await measureRow(place, plan)
    }
  }
}

const SYNCED_PUTS = 10_000
