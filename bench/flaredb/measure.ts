/** Measures one result row: runs the load, records the nodes' CPU time, and verifies the store. */

import type { BenchCluster } from '../clusters.ts'
import type { Job } from '../load/generator.ts'
import type { LoadProcess } from '../load/load-process.ts'
import { cpuSeconds, memoryOf } from '../processes.ts'
import { KEYS, type RowPlan } from './plan.ts'

export interface Row {
  readonly who: string
  readonly operation: string
  /** 0 for systems without regions. */
  readonly regions: number
  /** Connections × concurrent operations per connection. */
  readonly load: string
  readonly unit: string
  readonly perSecond: number
  /** Rows written or read. */
  readonly rowsPerSecond: number
  readonly meanMs: number
  readonly p99Ms: number
  /** CPU time of all server processes, in microseconds per row. */
  readonly cpuPerRow: number
  /** RSS of the largest server process after the run. */
  readonly memoryBytes: number
  /** Fraction of one core used by the load generator. */
  readonly generator: number
  /** Why the result is invalid, or empty if it is valid. */
  readonly void: string
}

export interface Target {
  readonly who: string
  readonly cluster: BenchCluster
  readonly load: LoadProcess
  readonly namespace: string
  readonly regions: number
  readonly tag: number
  /** Whether the generator can read this server's gRPC status. */
  readonly status: boolean
  /** Checks the store after a run. Returns the discrepancy, or an empty string. */
  verify(plan: RowPlan): Promise<string>
}

export async function measureRow(target: Target, plan: RowPlan): Promise<Row> {
  const pids = target.cluster.members.map(({ pid }) => pid)
  const cpu = (): number => pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0)
  const before = cpu()
  const result = await target.load.run(jobOf(target, plan))
  const spent = cpu() - before
  const { seconds, failed, failure, meanMs, p99Ms } = result
  const { operations, size, connections, streams, unit } = plan
  const wrong = failed > 0 ? `${failed} of ${operations} failed: ${failure}` : ''
  return {
    who: target.who,
    operation: plan.operation,
    regions: target.regions,
    load: `${connections}×${streams}`,
    unit,
    perSecond: operations / seconds,
    rowsPerSecond: (operations * size) / seconds,
    meanMs,
    p99Ms,
    cpuPerRow: (1e6 * spent) / (operations * size),
    memoryBytes: Math.max(...pids.map((pid) => memoryOf(pid).now)),
    generator: result.cpuSeconds / seconds,
    void: wrong || (await target.verify(plan)),
  }
}

const jobOf = (
  { cluster, namespace, tag, status }: Target,
  { kind, size, connections, streams, operations }: RowPlan,
): Job => ({
  endpoints: cluster.members.map(({ endpoint }) => endpoint),
  connections,
  streams,
  operations,
  load: { kind, namespace, keys: KEYS, tag, size },
  status,
})

/** A row without measurements, marked invalid with `why`. */
export const emptyRow = (who: string, plan: RowPlan, why: string): Row => ({
  who,
  operation: plan.operation,
  regions: 0,
  load: `${plan.connections}×${plan.streams}`,
  unit: plan.unit,
  perSecond: 0,
  rowsPerSecond: 0,
  meanMs: 0,
  p99Ms: 0,
  cpuPerRow: 0,
  memoryBytes: 0,
  generator: 0,
  void: why,
})
