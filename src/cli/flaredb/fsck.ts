/**
 * `flaredb fsck`: has each replica hash its data, and reports corrupt, divergent and unreachable
 * replicas, regions without a quorum, and key ranges without a replica.
 */

import type { Command } from 'commander'
import { createLogUpdate } from 'log-update'
import colors from 'picocolors'
import { plural } from '../../base/plural.ts'
import {
  type FlareClient,
  type RecoverResponse,
  type RecoveryRange,
  type Region,
  type ReplicaDigest,
  ReplicaState,
} from '../../client/flaredb/index.ts'
import { EXIT, formatSize } from '../output.ts'
import { barOf } from '../progress.ts'
import { findDamage, printDamage, summaryOf } from './recover.ts'
import { type Session, withSession } from './run.ts'

type ReplicaStatus =
  | 'ok'
  | 'corrupt'
  | 'differs'
  | 'behind'
  | 'stalled'
  | 'unreachable'
  | 'disturbed'

interface CheckedReplica {
  readonly replica: ReplicaDigest
  readonly status: ReplicaStatus
}

const COLUMNS = [
  ['region', 'right'],
  'replica',
  ['index', 'right'],
  ['rows', 'right'],
  ['size', 'right'],
  'hash',
  'status',
] as const

/** Attempts for a digest that a split or garbage collection interrupted. */
const MAX_ATTEMPTS = 4
/** A mismatch is reported only if it is seen twice. */
const MISMATCH_ATTEMPTS = 2

export function addFsckCommand(flare: Command): void {
  flare
    .command('fsck')
    .description('Check that the replicas of each region have the same data on disk')
    .option('--all', 'check all namespaces')
    .action(withSession(fsck))
}

async function fsck({ db, namespace, out, options }: Session) {
  const name = options.all ? undefined : namespace.name
  const found = await findDamage(db)
  const damage = found && name !== undefined ? onlyIn(name, found) : found
  const regions: Region[] = []
  for await (const region of db.admin.regions(name)) {
    if (!isAffected(region, damage)) regions.push(region)
  }
  const render = process.stderr.isTTY && !out.json ? createLogUpdate(process.stderr) : undefined
  const rows: (readonly unknown[])[] = []
  let bad = 0
  let unknown = 0
  for (const [position, { id }] of regions.entries()) {
    render?.(
      ` ${barOf(position / regions.length)}  ${position} of ${regions.length} regions compared`,
    )
    const { index, checked } = await compare(db, id)
    for (const { replica, status } of checked) {
      if (status === 'corrupt' || status === 'differs') bad++
      else if (status !== 'ok') unknown++
      if (out.json) out.line(objectOf(id, index, { replica, status }))
      else rows.push(rowOf(id, index, { replica, status }))
    }
  }
  render?.clear()
  if (!out.json) {
    out.table(COLUMNS, rows)
    out.print(summary(regions.length, rows.length, bad, unknown))
  }
  const losses = damage && summaryOf(damage)
  if (damage !== undefined && losses !== undefined) {
    printDamage(out, damage)
    out.print(losses)
    return EXIT.damaged
  }
  return bad > 0 ? EXIT.damaged : unknown > 0 ? EXIT.unavailable : EXIT.ok
}

function onlyIn(name: string, damage: RecoverResponse): RecoverResponse {
  const recoverable = damage.recoverable.filter(({ namespace }) => namespace === name)
  const lost = damage.lost.filter(({ namespace }) => namespace === name)
  const counts = { recoverableCount: BigInt(recoverable.length), lostCount: BigInt(lost.length) }
  return { ...damage, recoverable, lost, ...counts }
}

/** Whether the region has no leader that could hash it. */
function isAffected(region: Region, damage: RecoverResponse | undefined): boolean {
  const precedes = (key: Uint8Array, end: Uint8Array): boolean =>
    end.length === 0 || Buffer.compare(key, end) < 0
  const overlaps = ({ namespaceId, startKey, endKey }: RecoveryRange): boolean =>
    namespaceId === region.namespaceId &&
    precedes(startKey, region.endKey) &&
    precedes(region.startKey, endKey)
  return damage !== undefined && (damage.recoverable.some(overlaps) || damage.lost.some(overlaps))
}

async function compare(
  db: FlareClient,
  region: bigint,
): Promise<{ readonly index: bigint; readonly checked: readonly CheckedReplica[] }> {
  for (let attempt = 1; ; attempt++) {
    const { index, replicas } = await db.admin.digest(region)
    const checked = classify(replicas)
    const statuses = new Set(checked.map(({ status }) => status))
    const maxAttempts = statuses.has('disturbed')
      ? MAX_ATTEMPTS
      : statuses.has('differs')
        ? MISMATCH_ATTEMPTS
        : 1
    if (attempt >= maxAttempts) return { index, checked }
  }
}

/** Compares each replica with the majority hash. Without a majority, all replicas differ. */
function classify(replicas: readonly ReplicaDigest[]): readonly CheckedReplica[] {
  const counts = new Map<bigint, number>()
  for (const { state, hash } of replicas) {
    if (state === ReplicaState.HASHED) counts.set(hash, (counts.get(hash) ?? 0) + 1)
  }
  const hashed = [...counts.values()].reduce((sum, count) => sum + count, 0)
  const [majorityHash] = [...counts].find(([, count]) => 2 * count > hashed) ?? []
  return replicas.map((replica) => ({ replica, status: statusOf(replica, majorityHash) }))
}

function statusOf({ state, hash }: ReplicaDigest, majorityHash: bigint | undefined): ReplicaStatus {
  switch (state) {
    case ReplicaState.HASHED:
      return hash === majorityHash ? 'ok' : 'differs'
    case ReplicaState.CORRUPT:
      return 'corrupt'
    case ReplicaState.DISTURBED:
      return 'disturbed'
    case ReplicaState.BEHIND:
      return 'behind'
    case ReplicaState.HASHING:
      return 'stalled'
    default:
      return 'unreachable'
  }
}

const hex = (hash: bigint): string => hash.toString(16).padStart(16, '0')

const rowOf = (region: bigint, index: bigint, { replica, status }: CheckedReplica) => {
  const hashed = replica.state === ReplicaState.HASHED
  return [
    region,
    replica.learner ? `${replica.store} (learner)` : replica.store,
    index,
    hashed ? replica.rows : '',
    hashed ? formatSize(replica.bytes) : '',
    hashed ? hex(replica.hash) : '',
    formatStatus(status, replica.text),
  ]
}

function formatStatus(status: ReplicaStatus, text: string): string {
  if (status === 'ok') return colors.green(status)
  if (status === 'corrupt') return colors.red(`corrupt: ${text}`)
  return status === 'differs' ? colors.red(status) : colors.yellow(status)
}

const objectOf = (region: bigint, index: bigint, { replica, status }: CheckedReplica): object => ({
  region,
  replica: replica.store,
  learner: replica.learner,
  index,
  rows: replica.rows,
  bytes: replica.bytes,
  hash: hex(replica.hash),
  verdict: status,
  ...(replica.text === '' ? {} : { text: replica.text }),
})

function summary(regions: number, replicas: number, bad: number, unknown: number): string {
  const compared = `${plural(replicas, 'replica')} of ${plural(regions, 'region')} compared`
  if (bad > 0)
    return colors.red(
      `${compared}: ${bad} damaged; wipe the affected node's data directory and restart it with --rejoin`,
    )
  if (unknown > 0) return colors.yellow(`${compared}: ${unknown} could not be checked`)
  return `${compared}: all consistent`
}
