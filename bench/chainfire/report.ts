/** Formats the Chainfire results and compares them with the goals, which are relative to etcd. */

import { columns } from '../report.ts'
import type { Row } from './measure.ts'
import { PARTS, type Part } from './plan.ts'
import type { Measured } from './run.ts'

interface Goal {
  readonly part: Part
  /** The row's name. */
  readonly row: string
  readonly figure: (typeof METRICS)[number]
  /** Bounds on the ratio to etcd: `least` for throughput, `most` for latency and resource use. */
  readonly least?: number
  readonly most?: number
}

const UNITS: Readonly<Record<Goal['figure'], string>> = {
  perSecond: 'ops/s',
  meanMs: 'mean ms',
  p99Ms: 'p99 ms',
  cpuSeconds: 'CPU s/100k',
  memoryBytes: 'node memory MB',
}

const basicGoals = (part: Part): readonly Goal[] => [
  { part, row: 'put 100×10', figure: 'perSecond', least: 4 },
  { part, row: 'put 10×10', figure: 'perSecond', least: 2.5 },
  { part, row: 'put 1×1', figure: 'meanMs', most: 0.85 },
  { part, row: 'put 10×10', figure: 'p99Ms', most: 1 },
  { part, row: 'linearizable get 100×10', figure: 'perSecond', least: 4 },
  { part, row: 'serializable get 100×10', figure: 'perSecond', least: 5 },
  { part, row: 'linearizable get 1×1', figure: 'meanMs', most: 1 },
  { part, row: 'put 100×10', figure: 'cpuSeconds', most: 0.5 },
]

const GOALS: readonly Goal[] = [
  ...basicGoals('leader'),
  { part: 'leader', row: 'serializable get 100×10', figure: 'memoryBytes', most: 1.5 },
  ...basicGoals('follower'),
  { part: 'values', row: 'put 1 KiB records 100×10', figure: 'perSecond', least: 4 },
  { part: 'values', row: 'put 64 KiB records 10×10', figure: 'perSecond', least: 2.5 },
  { part: 'txn', row: 'txn put 10×10', figure: 'perSecond', least: 2.5 },
  { part: 'txn', row: 'txn put 100×10', figure: 'perSecond', least: 4 },
  { part: 'lease', row: 'lease grant 100×10', figure: 'perSecond', least: 3 },
  { part: 'lease', row: 'lease keep-alive 100×10', figure: 'perSecond', least: 3 },
  { part: 'watch', row: 'watch 1000 streams×1', figure: 'perSecond', least: 2 },
  { part: 'watch', row: 'watch 10 streams×100', figure: 'perSecond', least: 2 },
  { part: 'tls', row: 'put 10×10', figure: 'perSecond', least: 2.5 },
  { part: 'tls', row: 'put 100×10', figure: 'perSecond', least: 4 },
  { part: 'tls', row: 'linearizable get 100×10', figure: 'perSecond', least: 4 },
]

export interface GoalResult extends Goal {
  /** `etcd`, `plasma` and `ratio` are medians over the rounds. */
  readonly etcd: number
  readonly plasma: number
  readonly ratio: number
  /** The ratio of each round, sorted. */
  readonly ratios: readonly number[]
  readonly reached: boolean
}

/** Evaluates the goals that have valid results for both systems. */
export function goalsOf({ rounds }: Measured): readonly GoalResult[] {
  return GOALS.flatMap((goal) => {
    const pairs = rounds.flatMap((rows) => {
      const of = (system: string): number | undefined =>
        rows.find(
          (row) =>
            row.who === system &&
            row.part === goal.part &&
            row.name === goal.row &&
            row.void === '',
        )?.[goal.figure]
      const [etcd, plasma] = [of('etcd'), of('plasma')]
      return etcd === undefined || plasma === undefined ? [] : [{ etcd, plasma }]
    })
    if (pairs.length === 0) return []
    const ratios = pairs.map(({ etcd, plasma }) => plasma / etcd).sort((a, b) => a - b)
    const ratio = median(ratios)
    const reached = ratio >= (goal.least ?? 0) && ratio <= (goal.most ?? Infinity)
    const etcd = median(pairs.map((pair) => pair.etcd))
    const plasma = median(pairs.map((pair) => pair.plasma))
    return [{ ...goal, etcd, plasma, ratio, ratios, reached }]
  })
}

function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b)
  const middle = Math.floor(sorted.length / 2)
  const upper = sorted[middle] as number
  return sorted.length % 2 === 1 ? upper : ((sorted[middle - 1] as number) + upper) / 2
}

/**
 * Combines the rounds into the medians of the valid results. Returns an invalid row if there are
 * none.
 */
function medianRow(rows: readonly Row[]): Row {
  const valid = rows.filter((row) => row.void === '')
  const [first] = valid
  if (first === undefined) return rows[0] as Row
  const of = (figure: (typeof METRICS)[number]): number => median(valid.map((row) => row[figure]))
  return { ...first, ...Object.fromEntries(METRICS.map((figure) => [figure, of(figure)])) }
}

const METRICS = ['perSecond', 'meanMs', 'p99Ms', 'cpuSeconds', 'memoryBytes'] as const

export const renderRow = (row: Row): string => cellsOf(row).join('  ')

export function renderChainfire(measured: Measured): string {
  const { rounds, syncs } = measured
  const rows = rounds.flat()
  const tables = PARTS.filter((part) => rows.some((row) => row.part === part)).map((part) => {
    const head = [part, '', 'ops/s', 'mean ms', 'p99 ms', 'CPU s/100k', 'memory MB']
    const partRows = rows.filter((row) => row.part === part)
    const names = [...new Set(partRows.map(({ name }) => name))]
    const lines = names.flatMap((name) =>
      ['etcd', 'plasma'].flatMap((system) => {
        const matching = partRows.filter((row) => row.name === name && row.who === system)
        return matching.length === 0 ? [] : [cellsOf(medianRow(matching))]
      }),
    )
    return columns([head, ...lines])
  })
  const calls = Object.entries(syncs).map(([system, count]) => `${system} ${count.toFixed(0)}`)
  if (calls.length > 0) {
    tables.push(`leader fsync calls per 10,000 puts: ${calls.join(', ')}`)
  }
  const goals = goalsOf(measured)
  if (goals.length > 0) tables.push(columns([GOAL_HEAD, ...goals.map(goalCells)]))
  return tables.join('\n\n')
}

function cellsOf(row: Row): string[] {
  if (row.void !== '') return [row.name, row.who, 'invalid:', row.void, '', '', '']
  return [
    row.name,
    row.who,
    row.perSecond.toFixed(0),
    row.meanMs.toFixed(2),
    row.p99Ms.toFixed(2),
    row.cpuSeconds.toFixed(2),
    (row.memoryBytes / 2 ** 20).toFixed(0),
  ]
}

const GOAL_HEAD = ['workload', '', '', 'etcd', 'plasma', 'ratio', 'range', 'goal', '']

function goalCells(goal: GoalResult): string[] {
  const { part, row, figure, etcd, plasma, ratio, ratios, least, most, reached } = goal
  const format = (value: number): string =>
    figure === 'memoryBytes'
      ? (value / 2 ** 20).toFixed(0)
      : value.toFixed(figure === 'perSecond' ? 0 : 2)
  const bound = least === undefined ? `at most ${most}` : `at least ${least}`
  const range = [ratios[0], ratios.at(-1)].map((each) => each?.toFixed(2)).join(' to ')
  const values = [format(etcd), format(plasma), ratio.toFixed(2), range, bound]
  const cells = [part, row, UNITS[figure], ...values]
  return [...cells, reached ? 'reached' : 'not reached']
}
