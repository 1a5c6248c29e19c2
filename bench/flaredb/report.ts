/** Formats the FlareDB results as a table, a bar chart and ratios. */

import { columns } from '../report.ts'
import type { Row } from './measure.ts'
import { GOALS, type GoalName } from './plan.ts'

export interface Ratio {
  readonly goal: GoalName
  readonly name: string
  readonly least: number
  /** Undefined if either result is missing or invalid. */
  readonly ratio: number | undefined
}

const MIB = 2 ** 20
const BAR = 40

export function renderFlare(rows: readonly Row[]): string {
  return [table(rows), bars(rows), ratioTable(ratiosOf(rows))].join('\n\n')
}

function table(rows: readonly Row[]): string {
  const head = [
    ...['', 'system', 'regions', 'load', 'ops/s', 'rows/s', 'mean ms', 'p99 ms'],
    ...['CPU µs/row', 'memory MB', 'generator CPU'],
  ]
  return columns([head, ...rows.map(cells)])
}

/** Formats one row as a progress line. */
export const renderRow = (row: Row): string => cells(row).filter(Boolean).join('  ')

function cells(row: Row): string[] {
  const { operation, who, regions, load, unit } = row
  const begin = [operation, who, regions === 0 ? '' : String(regions), load]
  if (row.void !== '') return [...begin, 'invalid:', row.void]
  const format = (value: number, digits: number): string =>
    value === 0 ? '' : value.toFixed(digits)
  return [
    ...begin,
    `${row.perSecond.toFixed(0)} ${unit}`,
    row.rowsPerSecond.toFixed(0),
    format(row.meanMs, 2),
    format(row.p99Ms, 1),
    format(row.cpuPerRow, 1),
    format(row.memoryBytes / MIB, 0),
    row.generator === 0 ? '' : `${(100 * row.generator).toFixed(0)} %`,
  ]
}

/** Charts rows per second relative to the fastest system for each operation. */
function bars(rows: readonly Row[]): string {
  const valid = rows.filter((row) => row.void === '')
  const operations = [...new Set(valid.map(({ operation }) => operation))]
  const lines = operations.flatMap((operation) => {
    const matching = valid.filter((row) => row.operation === operation)
    const most = Math.max(...matching.map(({ rowsPerSecond }) => rowsPerSecond))
    return matching.map((row) => [
      operation,
      row.regions === 0 ? `${row.who} ${row.load}` : `${row.who}, ${row.regions} regions`,
      '█'.repeat(Math.max(1, Math.round((BAR * row.rowsPerSecond) / most))),
    ])
  })
  return columns([['', 'rows/s', ''], ...lines])
}

function ratioTable(ratios: readonly Ratio[]): string {
  const lines = ratios.map(({ name, least, ratio }) => [
    name,
    ratio?.toFixed(2) ?? 'invalid',
    least.toFixed(1),
    ratio === undefined ? '' : ratio >= least ? 'reached' : 'missed',
  ])
  return columns([['ratio', 'measured', 'goal', ''], ...lines])
}

export function ratiosOf(rows: readonly Row[]): Ratio[] {
  const values: Readonly<Record<GoalName, number | undefined>> = {
    batch: ratio(speed(rows, 'flaredb', 'batch', 16), speed(rows, 'bare writers', 'batch')),
    put: ratio(speed(rows, 'flaredb', 'put', 16), speed(rows, 'chainfire', 'put')),
    eventual: ratio(speed(rows, 'flaredb', 'eventual'), redisSingle(rows)),
    scan: ratio(speed(rows, 'flaredb', 'scan', 16), speed(rows, 'bare nextv', 'scan')),
    spread: ratio(speed(rows, 'flaredb', 'put', 64), speed(rows, 'flaredb', 'put', 4)),
  }
  return (Object.keys(GOALS) as GoalName[]).map((goal) => ({
    goal,
    ...GOALS[goal],
    ratio: values[goal],
  }))
}

/** Mean rows per second of the matching valid results. */
function speed(
  rows: readonly Row[],
  who: string,
  operation: string,
  regions?: number,
): number | undefined {
  const found = rows.filter(
    (row) =>
      row.who === who &&
      row.operation === operation &&
      row.void === '' &&
      (regions === undefined || row.regions === regions),
  )
  if (found.length === 0) return undefined
  return found.reduce((sum, row) => sum + row.rowsPerSecond, 0) / found.length
}

const redisSingle = (rows: readonly Row[]): number | undefined =>
  speed(
    rows.filter(({ load }) => load.endsWith('×1')),
    'redis',
    'put',
  )

const ratio = (ours: number | undefined, theirs: number | undefined): number | undefined =>
  ours === undefined || theirs === undefined ? undefined : ours / theirs
