/**
 * `npm run bench -- groups`: compares many Raft groups with one, to show that the groups of a shard
 * share fsyncs.
 */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { leaderFirst, type Member, startPlasma } from './clusters.ts'
import { countSyncs } from './processes.ts'
import { columns } from './report.ts'

export interface GroupsRow {
  readonly groups: number
  readonly perSecond: number
  /** fsync calls of all three nodes per 1000 puts. Undefined if strace cannot attach. */
  readonly syncsPer1000: number | undefined
  /** Puts that were not acknowledged. */
  readonly failed: number
}

/** Total over all groups. */
const PUTS = 10_000
const CONCURRENCY = 100

/** Spreads a fixed number of puts, at fixed concurrency, over `groups` groups. */
export async function measureGroups(groups: number): Promise<GroupsRow> {
  const cluster = await startPlasma(['debug.faults=true', `debug.groups=${groups - 1}`])
  try {
    const [leader] = (await leaderFirst(cluster)) as [Member]
    // Warm up, and wait for every group to have a leader.
    await putIntoAll(leader, groups, 10 * groups)
    let failed = 0
    let seconds = 0
    const pids = cluster.members.map(({ pid }) => pid)
    const calls = await countSyncs(pids, async () => {
      const started = performance.now()
      failed = await putIntoAll(leader, groups, PUTS)
      seconds = (performance.now() - started) / 1000
    })
    const syncsPer1000 = calls === undefined ? undefined : (calls * 1000) / PUTS
    return { groups, perSecond: (PUTS - failed) / seconds, syncsPer1000, failed }
  } finally {
    await cluster.stop()
  }
}

/** Returns the number of failed puts. */
async function putIntoAll({ data }: Member, groups: number, puts: number): Promise<number> {
  const { http } = JSON.parse(readFileSync(join(data, 'ready.json'), 'utf8')) as { http: string }
  const each = `puts=${puts / groups}&at_once=${CONCURRENCY / groups}`
  const response = await fetch(`http://${http}/debug/groups?${each}`, { method: 'POST' })
  if (!response.ok) throw new Error(await response.text())
  const results = (await response.json()) as { readonly failed: number }[]
  return results.reduce((sum, { failed }) => sum + failed, 0)
}

export function renderGroups(rows: readonly GroupsRow[]): string {
  const lines = rows.map(({ groups, perSecond, syncsPer1000, failed }) => [
    String(groups),
    perSecond.toFixed(0),
    syncsPer1000?.toFixed(0) ?? 'n/a',
    String(failed),
  ])
  const head = ['groups', 'puts/s', 'fsyncs per 1000 puts, three nodes', 'failed']
  return columns([head, ...lines])
}
