/**
 * Entry point of `plasma bench`. Prints tables on a terminal and JSON when piped. Requires h2load
 * and etcdctl, and strace to count fsyncs.
 */

import { existsSync, writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { PARTS } from './chainfire/plan.ts'
import { goalsOf, renderChainfire, renderRow as renderChainfireRow } from './chainfire/report.ts'
import { measureChainfire } from './chainfire/run.ts'
import { startPlasma } from './clusters.ts'
import { measureDisk, renderDisk } from './disk-curve.ts'
import type { Row } from './flaredb/measure.ts'
import { ratiosOf, renderFlare, renderRow } from './flaredb/report.ts'
import { allOperations, allRegions, measureFlare, QUICK } from './flaredb/run.ts'
import { measureGroups, renderGroups } from './groups.ts'
import { measureIdleRegions, renderIdleRegions } from './idle-regions.ts'
import { measureMemory, memoryCells, memoryChart, renderMemory } from './memory.ts'
import { measureThreads, renderThreads, threadsCells } from './threads.ts'

const USAGE = `plasma bench chainfire [--vs etcd] [--quick] [--set key=value]   Chainfire workloads, optionally compared with etcd
  [--rows ${PARTS.join(',')}]              run only these workloads
  [--rounds N]                                                       repeat N times and report medians
plasma bench flaredb [--quick] [--regions 4,16] [--set key=value]  FlareDB workloads, compared with Redis, etcd and LevelDB
  [--rows ${allOperations.join(',')}]                run only these workloads
plasma bench iam [--quick]                                        authorization, compared with Cedar and Casbin, and over gRPC
plasma bench threads [--quick]                                    1, 2 and 4 worker threads, on one or more cores
plasma bench memory [--minutes N] [--svg FILE]                    memory use under sustained load (default: one hour)
plasma bench groups                                               100 Raft groups compared with one
plasma bench regions [--count N]                                  cost and first-write latency of idle regions (default: 5000)
plasma bench disk [--mib N]                                        disk use under overwrites`

const FLAGS = {
  help: { type: 'boolean' },
  quick: { type: 'boolean' },
  vs: { type: 'string' },
  set: { type: 'string', multiple: true },
  rows: { type: 'string' },
  regions: { type: 'string' },
  svg: { type: 'string' },
  rounds: { type: 'string' },
  minutes: { type: 'string' },
  count: { type: 'string' },
  mib: { type: 'string' },
} as const

const BENCHES: ReadonlyMap<string, (flags: Flags) => Promise<number>> = new Map([
  ['chainfire', benchChainfire],
  ['flaredb', benchFlare],
  ['iam', benchIam],
  ['threads', benchThreads],
  ['memory', benchMemory],
  ['groups', benchGroups],
  ['regions', benchRegions],
  ['disk', benchDisk],
])

type Flags = ReturnType<typeof parseFlags>
const parseFlags = (args: readonly string[]) =>
  parseArgs({ args: [...args], options: FLAGS }).values

export async function main([bench, ...args]: readonly string[]): Promise<number> {
  const flags = flagsOf(args)
  if (flags === undefined) return 1
  if (flags.help || bench === undefined || bench === '--help') {
    console.error(USAGE)
    return 0
  }
  const measure = BENCHES.get(bench)
  if (measure === undefined) {
    console.error(`unknown benchmark "${bench}"\n\n${USAGE}`)
    return 1
  }
  const missing = ['h2load', 'etcdctl'].filter((program) => !existsSync(`/usr/bin/${program}`))
  if (missing.length === 0) return measure(flags)
  console.error(`bench needs ${missing.join(' and ')}: apt-get install nghttp2-client etcd-client`)
  return 1
}

async function benchChainfire(flags: Flags): Promise<number> {
  const { set: sets = [] } = flags
  const parts = rowsOf(flags, PARTS)
  if (parts === undefined) return 1
  if (sets.some((set) => /noSync=true/.test(set))) {
    console.error('\u001b[31munsafe.noSync is on: these results do not include fsync\u001b[39m')
  }
  const measured = await measureChainfire({
    vsEtcd: flags.vs === 'etcd',
    parts,
    scale: flags.quick ? 0.1 : 1,
    rounds: Number(flags.rounds ?? 1),
    sets,
    onRow: (row) => console.error(renderChainfireRow(row)),
  })
  print({ ...measured, goals: goalsOf(measured) }, renderChainfire(measured))
  return measured.rounds.flat().every((row) => row.void === '') ? 0 : 1
}

async function benchFlare(flags: Flags): Promise<number> {
  const regions = flags.regions?.split(',').map(Number) ?? allRegions
  const operations = rowsOf(flags, allOperations)
  if (operations === undefined) return 1
  const scale = flags.quick ? QUICK : 1
  const onRow = (row: Row) => console.error(renderRow(row))
  const rows = await measureFlare({ scale, sets: flags.set ?? [], regions, operations, onRow })
  print({ rows, ratios: ratiosOf(rows) }, renderFlare(rows))
  return rows.every((row) => row.void === '') ? 0 : 1
}

async function benchIam(flags: Flags): Promise<number> {
  // Imported lazily: Cedar and Casbin are dev dependencies, absent from the published package.
  const { measureIam } = await import('./iam/run.ts')
  const { engineCells, isValid, renderIam } = await import('./iam/report.ts')
  const results = await measureIam(flags.quick ?? false, (row) =>
    console.error(engineCells(row).join('  ')),
  )
  print(results, renderIam(results))
  return isValid(results) ? 0 : 1
}

/** Prints an error and returns undefined if the flags are invalid. */
function flagsOf(args: readonly string[]): Flags | undefined {
  try {
    const flags = parseFlags(args)
    for (const name of ['rounds', 'minutes', 'count', 'mib', 'regions'] as const) {
      const given = name === 'regions' ? flags[name]?.split(',') : [flags[name] ?? '1']
      const wrong = given?.find((number) => !(Number(number) > 0))
      if (wrong !== undefined) {
        throw new Error(`--${name} must be a positive number, not "${wrong}"`)
      }
    }
    if (flags.vs !== undefined && flags.vs !== 'etcd') throw new Error('--vs supports only etcd')
    return flags
  } catch (error) {
    console.error(`${(error as Error).message}\n\n${USAGE}`)
    return undefined
  }
}

/**
 * Returns the workloads that `--rows` selects, by default all. Prints an error and returns
 * undefined for an unknown name.
 */
function rowsOf<Row extends string>(flags: Flags, all: readonly Row[]): readonly Row[] | undefined {
  const requested = flags.rows?.split(',') ?? all
  const unknown = requested.filter((row) => !all.some((known) => known === row))
  if (unknown.length === 0) return all.filter((row) => requested.includes(row))
  console.error(`unknown rows "${unknown.join(', ')}"; choose from ${all.join(', ')}`)
  return undefined
}

async function benchThreads(flags: Flags): Promise<number> {
  const scale = flags.quick ? 0.1 : 0.5
  const rows = await measureThreads(scale, (row) => console.error(threadsCells(row).join('  ')))
  print(rows, renderThreads(rows))
  return rows.every((row) => row.void === '') ? 0 : 1
}

async function benchMemory(flags: Flags): Promise<number> {
  const minutes = Number(flags.minutes ?? 60)
  const points = await measureMemory(minutes, (point) =>
    console.error(memoryCells(point).join('  ')),
  )
  if (flags.svg !== undefined) writeFileSync(flags.svg, memoryChart(points))
  print(points, renderMemory(points))
  return 0
}

async function benchGroups(): Promise<number> {
  const rows = [await measureGroups(1), await measureGroups(100)]
  print(rows, renderGroups(rows))
  return 0
}

async function benchRegions(flags: Flags): Promise<number> {
  const row = await measureIdleRegions(Number(flags.count ?? 5000))
  print(row, renderIdleRegions(row))
  return row.failed === 0 ? 0 : 1
}

async function benchDisk(flags: Flags): Promise<number> {
  const cluster = await startPlasma()
  try {
    const points = await measureDisk(cluster, Number(flags.mib ?? 200))
    print(points, renderDisk(points))
    return 0
  } finally {
    await cluster.stop()
  }
}

function print(data: unknown, text: string): void {
  console.log(process.stdout.isTTY ? text : JSON.stringify(data, null, 2))
}
