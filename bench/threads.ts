/**
 * `npm run bench -- threads`: runs three nodes with 1, 2 and 4 worker threads on one or more cores.
 * The CPU time per operation of the leader's busiest thread bounds the throughput on more cores.
 */

import { availableParallelism } from 'node:os'
import { measureRow } from './chainfire/measure.ts'
import { plansOf, type RowPlan, warmUpOf } from './chainfire/plan.ts'
import { leaderFirst, type Member, startPlasma } from './clusters.ts'
import { Loads } from './load/load-process.ts'
import { runFile, type ThreadTime, threadTimes } from './processes.ts'
import { columns } from './report.ts'

export interface ThreadsRow {
  readonly cores: number
  readonly shards: number
  readonly operation: string
  readonly perSecond: number
  /** The leader's CPU time per operation. */
  readonly micros: {
    readonly main: number
    readonly busiestWorker: number
    readonly allWorkers: number
    /** V8 and libuv threads. */
    readonly others: number
  }
  /** Why the result is invalid, or empty if it is valid. */
  readonly void: string
}

const SHARDS = [1, 2, 4]
const ROWS = ['put 100×10', 'linearizable get 100×10', 'serializable get 100×10']

export async function measureThreads(
  scale: number,
  onRow: (row: ThreadsRow) => void,
): Promise<ThreadsRow[]> {
  const rows: ThreadsRow[] = []
  const plans = plansOf('leader', scale).filter(({ name }) => ROWS.includes(name))
  for (let cores = 1; cores <= availableParallelism(); cores *= 2) {
    for (const shards of SHARDS) {
      for (const row of await rowsOf(cores, shards, plans)) {
        rows.push(row)
        onRow(row)
      }
    }
  }
  return rows
}

async function rowsOf(
  cores: number,
  shards: number,
  plans: readonly RowPlan[],
): Promise<ThreadsRow[]> {
  const cluster = await startPlasma([`shards=${shards}`])
  const loads = new Loads()
  try {
    for (const { pid } of cluster.members) {
      await runFile('taskset', ['-a', '-c', '-p', `0-${cores - 1}`, String(pid)])
    }
    const [target] = (await leaderFirst(cluster)) as [Member]
    const place = { cluster, part: 'leader', target, loads } as const
    for (const plan of warmUpOf('leader')) await measureRow(place, plan)
    const rows: ThreadsRow[] = []
    for (const plan of plans) {
      const before = threadTimes(target.pid)
      const { perSecond, void: why } = await measureRow(place, plan)
      const micros = microsOf(before, threadTimes(target.pid), plan.requests)
      rows.push({ cores, shards, operation: plan.operation, perSecond, micros, void: why })
    }
    return rows
  } finally {
    loads.end()
    await cluster.stop()
  }
}

function microsOf(
  before: readonly ThreadTime[],
  after: readonly ThreadTime[],
  operations: number,
): ThreadsRow['micros'] {
  const spent = after.map(({ id, name, seconds }) => ({
    name,
    micros:
      (1e6 * (seconds - (before.find((thread) => thread.id === id)?.seconds ?? 0))) / operations,
  }))
  const of = (name: string): number[] =>
    spent.filter((thread) => thread.name === name).map(({ micros }) => micros)
  const sum = (all: readonly number[]): number => all.reduce((total, one) => total + one, 0)
  const main = sum(of('MainThread'))
  const allWorkers = sum(of('WorkerThread'))
  const others = sum(spent.map(({ micros }) => micros)) - main - allWorkers
  return { main, busiestWorker: Math.max(0, ...of('WorkerThread')), allWorkers, others }
}

const HEAD = [
  ...['cores', 'workers', 'operation', 'ops/s', 'main thread µs', 'busiest worker µs'],
  ...['all workers µs', 'V8 and libuv µs', 'projected ops/s, one core per thread'],
]

export const renderThreads = (rows: readonly ThreadsRow[]): string =>
  columns([HEAD, ...rows.map(threadsCells)])

export function threadsCells(row: ThreadsRow): string[] {
  const { cores, shards, operation, perSecond, micros } = row
  const head = [String(cores), String(shards), operation]
  if (row.void !== '') return [...head, 'invalid:', row.void, '', '', '', '']
  const { main, busiestWorker, allWorkers, others } = micros
  const bound = 1e6 / Math.max(main, busiestWorker)
  const times = [main, busiestWorker, allWorkers, others].map((each) => each.toFixed(1))
  return [...head, perSecond.toFixed(0), ...times, bound.toFixed(0)]
}
