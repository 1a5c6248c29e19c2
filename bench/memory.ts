/**
 * `npm run bench -- memory [--minutes N] [--svg FILE]`: samples the memory of three nodes under
 * continuous puts, watches and keep-alives. History is compacted, so memory must level off.
 */

import { type BenchCluster, leaderFirst, type Member, startPlasma } from './clusters.ts'
import { type Line, lineChart } from './line-chart.ts'
import { LoadProcess, StreamingLoad } from './load/load-process.ts'
import { memoryOf } from './processes.ts'
import { columns } from './report.ts'

export interface MemoryPoint {
  readonly minutes: number
  /** Total puts, events and keep-alives so far. */
  readonly operations: number
  /** RSS of each node. */
  readonly bytes: readonly number[]
  /** Rounds aborted so far. This happens when a node is starved of CPU for seconds. */
  readonly broken: number
}

const KEYS = 10_000
const PUTS = 20_000
const SAMPLES = 120
/** Config override that bounds the retained history. */
const KEPT = 'limits.keepRevisions=10000'

export async function measureMemory(
  minutes: number,
  onPoint: (point: MemoryPoint) => void,
): Promise<MemoryPoint[]> {
  const cluster = await startPlasma([KEPT])
  const load = new LoadProcess()
  const streaming = new StreamingLoad()
  const startMs = performance.now()
  const minutesNow = (): number => (performance.now() - startMs) / 60_000
  const points: MemoryPoint[] = []
  let operations = 0
  let broken = 0
  try {
    while (minutesNow() < minutes) {
      await round(cluster, load, streaming, points.length).then(
        (done) => {
          operations += done
        },
        () => broken++,
      )
      if (minutesNow() < (minutes * points.length) / SAMPLES) continue
      const bytes = cluster.members.map(({ pid }) => memoryOf(pid).now)
      const point = { minutes: minutesNow(), operations, bytes, broken }
      points.push(point)
      onPoint(point)
    }
    return points
  } finally {
    load.end()
    streaming.end()
    await cluster.stop()
  }
}

/** Runs each workload once and returns the number of operations. */
async function round(
  cluster: BenchCluster,
  load: LoadProcess,
  streaming: StreamingLoad,
  tag: number,
): Promise<number> {
  const [{ endpoint }] = (await leaderFirst(cluster)) as [Member]
  const endpoints = cluster.members.map((member) => member.endpoint)
  const connectionSpec = { endpoint, connections: 10, streams: 10 }
  await load.run({
    endpoints,
    connections: 30,
    streams: 10,
    operations: PUTS,
    load: { kind: 'etcd-put', namespace: '', keys: KEYS, tag, size: 1 },
    status: false,
  })
  const watch = { key: 'watched', value: 'v'.repeat(256), watchers: 1, puts: 50, inFlight: 10 }
  await streaming.run({ ...connectionSpec, ...watch, kind: 'watch' })
  await streaming.run({ ...connectionSpec, kind: 'keep-alive', count: 2_000 })
  return PUTS + 50 * 100 + 2_000
}

/** Relative growth of memory from the second quarter to the last. The first quarter is warm-up. */
function growthOf(points: readonly MemoryPoint[]): number {
  const quarter = points.length / 4
  const mean = (from: number, to: number): number => {
    const bytes = points.slice(Math.floor(from), Math.ceil(to)).flatMap((point) => point.bytes)
    return bytes.reduce((sum, one) => sum + one, 0) / bytes.length
  }
  return mean(3 * quarter, 4 * quarter) / mean(quarter, 2 * quarter) - 1
}

export function memoryChart(points: readonly MemoryPoint[]): string {
  const connectionSpec = (points[0]?.bytes ?? []).map(
    (_, node): Line => ({
      name: `n${node + 1}`,
      points: points.map(({ minutes, bytes }) => ({
        x: minutes,
        y: (bytes[node] as number) / 2 ** 20,
      })),
    }),
  )
  const title = `Memory of three nodes under load, ${points.at(-1)?.operations ?? 0} operations`
  return lineChart({ title, xUnit: 'minutes', yUnit: 'MB', lines: connectionSpec })
}

const BARS = '▁▂▃▄▅▆▇█'

export function renderMemory(points: readonly MemoryPoint[]): string {
  const most = Math.max(...points.flatMap(({ bytes }) => bytes))
  const bar = (bytes: number): string => BARS[Math.ceil((BARS.length * bytes) / most) - 1] ?? ''
  const nodes = (points[0]?.bytes ?? []).map((_, node) => {
    const each = points.map(({ bytes }) => bytes[node] as number)
    return [`n${node + 1}`, each.map(bar).join(''), mebibytes(each.at(-1) ?? 0)]
  })
  const growth = `${(100 * growthOf(points)).toFixed(1)} % from the second quarter to the last`
  return `${columns([['', 'memory over time', 'MB at the end'], ...nodes])}\n${growth}`
}

export const memoryCells = ({ minutes, operations, bytes, broken }: MemoryPoint): string[] => [
  `${minutes.toFixed(1)} min`,
  `${operations} operations`,
  ...bytes.map(mebibytes),
  ...(broken > 0 ? [`${broken} aborted`] : []),
]

const mebibytes = (bytes: number): string => (bytes / 2 ** 20).toFixed(0)
