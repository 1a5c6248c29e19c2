/**
 * Verifies the audit chains in the data directories of stopped nodes. Each directory also holds
 * checkpoints of the other nodes' chains, so verifying several together detects more tampering.
 */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { LatestValues } from '../../actors/chainfire/rows.ts'
import { currentStateKeys } from '../../actors/chainfire/state-keys.ts'
import { SYSTEM } from '../../actors/chainfire/system/names.ts'
import {
  ALL_LINKS,
  COUNTERSIGNATURE_KEY,
  readCountersignature,
} from '../../actors/iam/audit/rows.ts'
import { NODE_CHAINS, tryDecodeCheckpoint } from '../../actors/iam/audit/schemas.ts'
import {
  ADMIN_PREFIXES,
  NodeChainVerifier,
  verifyAdminChain,
  type Witness,
} from '../../actors/iam/audit/verify.ts'
import type { Bytes } from '../../base/bytes.ts'
import { plural } from '../../base/plural.ts'
import type { Checkpoint } from '../../core/access/hash-chain.ts'
import type { ChainReport, Finding } from '../../core/iam/audit/verify.ts'
import { type Identity, readIdentity } from '../../node/disk/data-directory.ts'
import { NodeError } from '../../node/error.ts'
import { pagesIn } from '../../node/offline/stopped-node.ts'
import { type LevelStore, openLevelStore, StoreOpenError } from '../../storage/level/level-store.ts'
import { findLogDamage } from '../../storage/level/log-check.ts'
import { CorruptRecord } from '../../storage/record.ts'
import type { RowStore } from '../../storage/store.ts'

export interface DiskAuditResult extends ChainReport {
  /**
   * `decisions` is the node's own chain. `changes` is this node's copy of the administrative chain.
   */
  readonly chain: 'decisions' | 'changes'
  readonly node: string
  readonly data: string
  /** Describes damage in LevelDB's log. LevelDB drops the records after it. */
  readonly damage: string | undefined
}

interface Disk {
  readonly data: string
  readonly identity: Identity
  readonly damage: string | undefined
  readonly store: LevelStore
}

/** What one disk has of the system group. */
interface SystemRows {
  readonly latest: LatestValues
  /** The published checkpoints of all nodes' chains. */
  readonly checkpoints: readonly Checkpoint[]
  /** The number of rows that could not be read. */
  readonly damaged: number
}

/** Throws `NodeError` if a path is not a data directory, or if its node is running. */
export async function verifyAudits(
  directories: readonly string[],
): Promise<readonly DiskAuditResult[]> {
  const disks: Disk[] = []
  try {
    for (const data of directories) disks.push(await open(data))
    const shared: (readonly [Disk, SystemRows])[] = []
    for (const disk of disks) shared.push([disk, await readSystemRows(disk.store)])
    const checkpoints = shared.flatMap(([, rows]) => rows.checkpoints)
    const witnesses = disks.flatMap(readWitness)
    const results: DiskAuditResult[] = []
    for (const [disk, rows] of shared) {
      const { data, damage, identity } = disk
      const changes = { chain: 'changes', node: identity.node, data, damage } as const
      results.push(await verify(disk, checkpoints), {
        ...changes,
        ...withDamagedRows(verifyAdminChain(rows.latest, witnesses), rows.damaged),
      })
    }
    return results
  } finally {
    for (const { store } of disks) await store.close()
  }
}

async function open(data: string): Promise<Disk> {
  const directory = join(data, 'store')
  if (!existsSync(join(data, 'FORMAT')) || !existsSync(directory)) {
    throw new NodeError(
      `${data} is not a data directory; pass the path that data: has in the node's config`,
    )
  }
  const identity = readIdentity(data)
  const torn = findLogDamage(directory)
  const damage = torn && `${join(directory, torn.file)} is damaged at byte ${torn.offset}`
  try {
    const store = await openLevelStore({ directory, sync: true })
    return { data, identity, damage, store }
  } catch (error) {
    if (error instanceof StoreOpenError) throw new NodeError(error.message)
    throw error
  }
}

/**
 * Reads the audit rows of the system group. Damaged rows are counted and skipped, so that the
 * others are still verified.
 */
async function readSystemRows(store: RowStore): Promise<SystemRows> {
  let damaged = 0
  const unlessDamaged = <T>(read: () => T): T | undefined => {
    try {
      return read()
    } catch (error) {
      if (!(error instanceof CorruptRecord)) throw error
      damaged++
      return undefined
    }
  }
  const prefixes = [NODE_CHAINS.from, ...ADMIN_PREFIXES]
  const collect = (read: (key: Bytes) => Bytes | undefined) =>
    new LatestValues(currentStateKeys(SYSTEM, read), read, prefixes)
  const latest = unlessDamaged(() => collect((key) => store.get(key))) ?? collect(() => undefined)
  for await (const page of pagesIn(store, latest.range)) {
    for (const row of page) unlessDamaged(() => latest.add([row]))
  }
  const published = [...latest.values].filter(([key]) => key.startsWith(NODE_CHAINS.from))
  const checkpoints = published.flatMap(([, value]) => tryDecodeCheckpoint(value) ?? [])
  return { latest, checkpoints, damaged: damaged + published.length - checkpoints.length }
}

function withDamagedRows(report: ChainReport, damaged: number): ChainReport {
  if (damaged === 0) return report
  const says = `the system group, which stores this chain and the nodes' checkpoints, has ${plural(damaged, 'damaged row')}`
  const finding: Finding = { fault: 'forged', seq: 0, to: 0, says }
  return { ...report, findings: [finding, ...report.findings], found: report.found + 1 }
}

/** The node's signed checkpoint of the administrative chain, if it has one. */
function readWitness({ identity: { node, publicKey }, store }: Disk): readonly Witness[] {
  const stored = store.get(COUNTERSIGNATURE_KEY)
  if (stored === undefined) return []
  const signer = { node, publicKey: new Uint8Array(Buffer.from(publicKey, 'hex')) }
  try {
    return [{ ...signer, countersignature: readCountersignature(stored) }]
  } catch (error) {
    if (error instanceof CorruptRecord) return [{ ...signer, countersignature: undefined }]
    throw error
  }
}

async function verify(disk: Disk, checkpoints: readonly Checkpoint[]): Promise<DiskAuditResult> {
  const { data, damage, store } = disk
  const { node, incarnation, publicKey } = disk.identity
  const chain = `${node}/${incarnation}`
  const owner = { chain, publicKey: new Uint8Array(Buffer.from(publicKey, 'hex')) }
  const own = checkpoints.filter((checkpoint) => checkpoint.chain === chain)
  const check = new NodeChainVerifier(owner, (key) => store.get(key), own)
  for await (const page of pagesIn(store, ALL_LINKS)) check.add(page)
  return { chain: 'decisions', node, data, damage, ...check.finish() }
}
