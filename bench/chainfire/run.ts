/**
 * `npm run bench -- chainfire`. Both clusters run side by side and each workload is measured on
 * them back to back, in alternating order, so that background load affects both equally.
 */

import { type BenchCluster, leaderFirst, type Member, startEtcd, startPlasma } from '../clusters.ts'
import { Loads } from '../load/load-process.ts'
import { countSyncs } from '../processes.ts'
import { measureRow, type Row, type Target } from './measure.ts'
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
      const selected = parts.filter((part) => (part === 'tls') === secure)
      if (selected.length === 0) continue
      const clusters: BenchCluster[] = []
      try {
        if (vsEtcd) clusters.push(await startEtcd(secure))
        clusters.push(await startPlasma(sets, secure))
        const runner = new Runner(clusters, loads, options)
        for (const rows of rounds) {
          for (const part of selected) rows.push(...(await runner.run(part)))
          runner.swapOrder()
        }
        if (selected.includes('leader')) Object.assign(syncs, await runner.syncs())
      } finally {
        for (const cluster of clusters) await cluster.stop()
      }
    }
  } finally {
    loads.end()
  }
  return { rounds, syncs }
}

/** Runs workloads on the clusters, warming up each node once. */
class Runner {
  #clusters: readonly BenchCluster[]
  readonly #loads: Loads
  readonly #options: ChainfireOptions
  readonly #warm = new Set<string>()

  constructor(clusters: readonly BenchCluster[], loads: Loads, options: ChainfireOptions) {
    this.#clusters = clusters
    this.#loads = loads
    this.#options = options
  }

  async run(part: Part): Promise<Row[]> {
    const rows: Row[] = []
    const targets = await Promise.all(this.#clusters.map((each) => this.#targetOf(each, part)))
    for (const target of targets) await this.#warmUp(target)
    for (const plan of plansOf(part, this.#options.scale)) {
      for (const target of targets) {
        const row = await measureRow(target, plan)
        rows.push(row)
        this.#options.onRow(row)
      }
      targets.reverse()
    }
    return rows
  }

  /** Reverses the order in which the clusters are measured. */
  swapOrder(): void {
    this.#clusters = this.#clusters.toReversed()
  }

  async syncs(): Promise<Record<string, number>> {
    const counts: Record<string, number> = {}
    const busiest = plansOf('leader', 1).find(({ name }) => name === 'put 100×10') as RowPlan
    for (const cluster of this.#clusters) {
      const target = await this.#targetOf(cluster, 'leader')
      const calls = await countSyncs([target.target.pid], async () => {
        await measureRow(target, { ...busiest, requests: SYNCED_PUTS })
      })
      if (calls !== undefined) counts[cluster.name] = calls
    }
    return counts
  }

  async #targetOf(cluster: BenchCluster, part: Part): Promise<Target> {
    const target = (await leaderFirst(cluster))[part === 'follower' ? 1 : 0] as Member
    return { cluster, part, target, loads: this.#loads }
  }

  async #warmUp(target: Target): Promise<void> {
    for (const plan of warmUpOf(target.part)) {
      const key = `${target.target.endpoint} ${plan.name}`
      if (this.#warm.has(key)) continue
      this.#warm.add(key)
      await measureRow(target, plan)
    }
  }
}

const SYNCED_PUTS = 10_000
