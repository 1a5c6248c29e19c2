/** Runs the FlareDB workloads, and Chainfire puts for comparison, on one three-node cluster. */

import { connect, type FlareClient } from '../../src/client/flaredb/index.ts'
import { type BenchCluster, leaderFirst, type Member, readBack as readKey } from '../clusters.ts'
import type { LoadProcess } from '../load/load-process.ts'
import { keyAt, keyOf, valueText } from '../load/loads.ts'
import { decimal } from '../load/template.ts'
import { emptyRow, measureRow, type Row, type Target } from './measure.ts'
import { prepare, regionsOf, verifyContents, verifyConverged, type Written } from './namespaces.ts'
import {
  BATCH,
  CHAINFIRE_PUT,
  EVENTUAL_PUT,
  FLARE_ROWS,
  KEYS,
  type Operation,
  type RowPlan,
  scaled,
} from './plan.ts'

const EVENTUAL_REGIONS = 16

export class FlareBench {
  readonly #cluster: BenchCluster
  readonly #load: LoadProcess
  readonly #flare: FlareClient
  readonly #scale: number
  readonly #plans: readonly RowPlan[]
  #tag = 0

  constructor(
    cluster: BenchCluster,
    load: LoadProcess,
    scale: number,
    operations: readonly Operation[],
  ) {
    this.#cluster = cluster
    this.#load = load
    this.#flare = connect({ endpoints: cluster.members.map(({ endpoint }) => endpoint) })
    this.#scale = scale
    this.#plans = FLARE_ROWS.filter(({ operation }) => operations.includes(operation))
  }

  close(): void {
    this.#flare.close()
  }

  /** Runs each workload once in a temporary namespace to open connections and warm up the JIT. */
  async warm(): Promise<void> {
    await this.#inNamespace(4, async (target) => {
      for (const plan of [...this.#plans, CHAINFIRE_PUT])
        await measureRow(target, scaled(plan, 0.3))
    })
  }

  async rows(regions: number): Promise<Row[]> {
    const rows: Row[] = []
    if (this.#plans.length === 0) return rows
    await this.#inNamespace(regions, async (target, verifierFor) => {
      for (const plan of this.#plans) {
        // Measure the baseline for strong puts immediately before them.
        if (plan.operation === 'put') rows.push(await this.chainfire())
        const tag = this.#nextTag()
        const scaledPlan = scaled(plan, this.#scale)
        rows.push(await measureRow({ ...target, tag, verify: verifierFor(tag) }, scaledPlan))
      }
    })
    return rows
  }

  /** Writes the same keys and values to Chainfire, spread over all nodes. */
  async chainfire(): Promise<Row> {
    const plan = scaled(CHAINFIRE_PUT, this.#scale)
    const shared = { cluster: this.#cluster, load: this.#load, tag: this.#nextTag() }
    return measureRow(await revisionTarget('chainfire', shared, true), plan)
  }

  /**
   * Writes eventual batches to all replicas. Each replica responds once the batch is durable
   * locally.
   */
  async eventual(): Promise<Row> {
    const plan = scaled(EVENTUAL_PUT, this.#scale)
    const name = `bench-${this.#nextTag()}`
    try {
      await prepare(this.#flare, this.#cluster, name, EVENTUAL_REGIONS, 'eventual')
    } catch (error) {
      return emptyRow('flaredb', plan, (error as Error).message)
    }
    await measureRow(this.#eventualTarget(name), scaled(EVENTUAL_PUT, 0.3))
    return measureRow(this.#eventualTarget(name), plan)
  }

  #eventualTarget(namespace: string): Target {
    const tag = this.#nextTag()
    return {
      who: 'flaredb',
      cluster: this.#cluster,
      load: this.#load,
      namespace,
      regions: EVENTUAL_REGIONS,
      tag,
      status: true,
      verify: ({ operations, size }) =>
        verifyConverged(this.#cluster, namespace, { tag, accesses: operations * size }),
    }
  }

  async #inNamespace(
    regions: number,
    run: (
      target: Target,
      verifierFor: (tag: number) => (plan: RowPlan) => Promise<string>,
    ) => Promise<void>,
  ): Promise<void> {
    const name = `bench-${this.#nextTag()}`
    await prepare(this.#flare, this.#cluster, name, regions)
    let written: Written = { tag: this.#nextTag(), accesses: KEYS }
    const verify = async (): Promise<string> => verifyContents(this.#flare, name, written)
    const target: Target = {
      who: 'flaredb',
      cluster: this.#cluster,
      load: this.#load,
      namespace: name,
      regions,
      tag: written.tag,
      status: true,
      verify,
    }
    const fill = FLARE_ROWS.find(({ operation }) => operation === 'batch') as RowPlan
    const filled = await measureRow(target, { ...fill, operations: KEYS / BATCH })
    if (filled.void !== '') throw new Error(`filling ${name}: ${filled.void}`)
    const verifierFor = (tag: number) => (plan: RowPlan) => {
      const writes = plan.operation !== 'get' && plan.operation !== 'scan'
      if (writes) written = { tag, accesses: plan.operations * plan.size }
      return verify()
    }
    await run({ ...target, verify: async () => '' }, verifierFor)
    const after = (await regionsOf(this.#flare, name)).length
    if (after !== regions)
      console.error(`${name} split during the run: ${regions} regions became ${after}`)
    await this.#flare.admin.dropNamespace(name)
  }

  #nextTag(): number {
    this.#tag += 1
    return this.#tag
  }
}

/** A target that is verified by its revision count: etcd or Chainfire. */
export async function revisionTarget(
  who: string,
  shared: Pick<Target, 'cluster' | 'load' | 'tag'>,
  status: boolean,
): Promise<Target> {
  const [leader] = (await leaderFirst(shared.cluster)) as [Member]
  const before = await readKey(leader, keyAt(0))
  const verify = async ({ operations }: RowPlan): Promise<string> => {
    const last = operations - 1
    const after = await readKey(leader, keyAt(keyOf(last, KEYS)))
    const grown = after.revision - before.revision
    if (grown !== operations) return `${operations} puts created ${grown} revisions`
    const expected = valueText(decimal(shared.tag), decimal(Math.floor(last / KEYS)))
    return after.value === expected ? '' : 'the stored value differs from the value written'
  }
  return { ...shared, who, namespace: '', regions: 0, status, verify }
}
