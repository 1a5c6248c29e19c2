/** The command line of `plasma bench`, and the rows that it selects from. */

import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import type { ClusterOptions } from './cluster.ts'
import { isPeer, PEERS } from './peers/peer.ts'
import { ACTOR_ROWS } from './rows/actors.ts'
import { AT_SIZE_ROWS } from './rows/at-size.ts'
import { BACKUP_ROWS } from './rows/backup.ts'
import { CHAIN_ROWS } from './rows/chains.ts'
import { CONNECTION_ROWS } from './rows/connections.ts'
import { CONTENTION_ROWS } from './rows/contention.ts'
import { COMPUTE_ROWS, COUNTER_ROWS } from './rows/counters.ts'
import { FLAREDB_GROWTH_ROWS } from './rows/flaredb-growth.ts'
import { GET_ROW } from './rows/gets.ts'
import { GROWTH_ROWS } from './rows/growth.ts'
import { IAM_ROW } from './rows/iam.ts'
import { IDLE_REGION_ROWS } from './rows/idle-regions.ts'
import { IDLE_VOTER_ROW } from './rows/idle-voter.ts'
import { KUBERNETES_ROW } from './rows/kubernetes.ts'
import { LARGE_ROWS } from './rows/large.ts'
import { LEADERBOARD_ROWS } from './rows/leaderboard.ts'
import { LIFETIME_ROW } from './rows/lifetime.ts'
import { MANY_NODES_ROWS } from './rows/many-nodes.ts'
import { MILLION_ACTORS_ROW } from './rows/million-actors.ts'
import { OVERLOAD_ROWS } from './rows/overload.ts'
import { AUTH_PUT_ROW, JSON_ROW, PUT_ROWS } from './rows/puts.ts'
import { type Row, runsOn } from './rows/row.ts'
import { SUBSCRIBER_ROWS } from './rows/subscribers.ts'
import { LARGE_YCSB_ROWS, YCSB_ROWS } from './rows/ycsb.ts'
import { isPlasma } from './systems.ts'

/** In running order. */
export const DEFAULT_ROWS: readonly Row[] = [
  ...PUT_ROWS,
  GET_ROW,
  IDLE_VOTER_ROW,
  KUBERNETES_ROW,
  ...LARGE_ROWS,
  ...YCSB_ROWS,
  ...CONTENTION_ROWS,
  ...LARGE_YCSB_ROWS,
  ...GROWTH_ROWS,
  ...COUNTER_ROWS,
  ...CHAIN_ROWS,
  ...LEADERBOARD_ROWS,
  ...COMPUTE_ROWS,
  ...SUBSCRIBER_ROWS,
  ...CONNECTION_ROWS,
]

/** These run only if `--rows` names them. */
export const OPTIONAL_ROWS: readonly Row[] = [
  AUTH_PUT_ROW,
  IAM_ROW,
  JSON_ROW,
  ...IDLE_REGION_ROWS,
  ...ACTOR_ROWS,
  ...OVERLOAD_ROWS,
  MILLION_ACTORS_ROW,
  LIFETIME_ROW,
  ...BACKUP_ROWS,
  ...FLAREDB_GROWTH_ROWS,
  ...AT_SIZE_ROWS,
  ...MANY_NODES_ROWS,
]

export interface Options extends ClusterOptions {
  /** Exact row names. */
  readonly rows: readonly string[]
  /** Peers, and the variants of Plasma in `systems.ts`. */
  readonly systems: readonly string[]
  /** Multiplies the size of all data and the length of all rounds. */
  readonly scale: number
  /** The directory for the report files. */
  readonly out: string | undefined
}

const DEFAULT_NAMES = [...new Set(DEFAULT_ROWS.map(({ name }) => name))]
const OPTIONAL_NAMES = [...new Set(OPTIONAL_ROWS.map(({ name }) => name))]
const DEFAULT_SYSTEMS = `${PEERS},default,tcp`

export const USAGE = `Usage: plasma bench [ROW...] [options]

Compares Plasma with etcd 3.5, and its durable actors with Restate, workerd and DBOS, on local nodes. Installs those
from npm into ~/.cache/plasma-bench if a row needs them. A terminal gets tables, and a pipe JSON.

  --rows LIST      rows to run, like ROW; the first word of a name, such as ycsb, selects all that share it
  --systems LIST   peers, and for Plasma: default, tcp (with links.tcp) or shards=N
                   (default: ${DEFAULT_SYSTEMS})
  --scale FACTOR   multiplies the size of all data and the length of all rounds (default: 1)
  --baseline DIR   also runs the nodes of another clone, such as that of a release, as the system "baseline"
  --etcd FILE      the etcd executable (default: etcd on PATH)
  --set KEY=VALUE  overrides a config key of Plasma; may be repeated
  --out DIR        also writes results.json, results.md and the charts to this directory

Default rows: ${DEFAULT_NAMES.join(', ')}
Other rows: ${OPTIONAL_NAMES.join(', ')}`

/** Returns undefined for `--help`. Throws if the arguments are invalid. */
export function parseOptions(args: readonly string[]): Options | undefined {
  const { values, positionals } = parseArgs({
    args: [...args],
    allowPositionals: true,
    options: {
      help: { type: 'boolean', short: 'h' },
      rows: { type: 'string' },
      systems: { type: 'string', default: DEFAULT_SYSTEMS },
      scale: { type: 'string', default: '1' },
      etcd: { type: 'string', default: 'etcd' },
      set: { type: 'string', multiple: true, default: [] },
      baseline: { type: 'string' },
      out: { type: 'string' },
    },
  })
  if (values.help) return undefined
  const scale = Number(values.scale)
  if (!(scale > 0 && Number.isFinite(scale))) {
    throw new Error(`--scale must be a positive number, not "${values.scale}"`)
  }
  const baseline = values.baseline && resolve(values.baseline)
  if (baseline && !existsSync(join(baseline, 'node_modules')))
    throw new Error(
      `--baseline must be a clone of Plasma in which "npm ci" has run, not ${baseline}`,
    )
  const given = [...new Set([...values.systems.split(','), ...(baseline ? ['baseline'] : [])])]
  if (given.includes('baseline') && !baseline)
    throw new Error('the system "baseline" needs the directory of its clone; add --baseline DIR')
  const unknown = given.find((system) => !isPeer(system) && !isPlasma(system))
  if (unknown !== undefined) throw new Error(`unknown system "${unknown}"`)
  const words = [...positionals, ...(values.rows?.split(',') ?? [])]
  const rows = words.length > 0 ? words.flatMap(matchingRows) : DEFAULT_NAMES
  const selected = [...DEFAULT_ROWS, ...OPTIONAL_ROWS].filter(({ name }) => rows.includes(name))
  const systems = given.filter((system) => selected.some((row) => runsOn(row, system)))
  if (systems.length === 0)
    throw new Error(`these rows have no counterpart in ${given.join(' or ')}`)
  return { rows, systems, scale, etcd: values.etcd, sets: values.set, baseline, out: values.out }
}

function matchingRows(word: string): string[] {
  const names = [...DEFAULT_NAMES, ...OPTIONAL_NAMES]
  const matches = names.filter((name) => name === word || name.startsWith(`${word}-`))
  if (matches.length === 0) throw new Error(`unknown row "${word}"`)
  return matches
}
