/**
 * Verifies the audit chains in the data directories of stopped nodes. Each directory also holds
 * checkpoints of the other nodes' chains, so verifying several together detects more tampering.
 */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { LatestValues } from '../../actors/chainfire/rows.ts'
import { currentStateKeys } from '../../actors/chainfire/state-keys.ts'
import { SYSTEM } from '../../actors/chainfire/system/group.ts'
import {
  COUNTERSIGNATURE_KEY,
  linkRange,
  readCountersignature,
} from '../../actors/iam/audit/rows.ts'
import { checkpointCodec, NODE_CHAINS } from '../../actors/iam/audit/schemas.ts'
import {
  ADMIN_PREFIXES,
  NodeChainVerifier,
  verifyAdminChain,
  type Witness,
} from '../../actors/iam/audit/verify.ts'
import type { Bytes } from '../../base/bytes.ts'
import type { Checkpoint } from '../../core/iam/audit/chain.ts'
import type { ChainReport } from '../../core/iam/audit/verify.ts'
import { type LevelStore, openLevelStore, StoreOpenError } from '../../storage/level/level-store.ts'
import { findLogDamage } from '../../storage/level/log-check.ts'
import { CorruptRecord } from '../../storage/record.ts'
import type { RowStore } from '../../storage/store.ts'
import { type Identity, readIdentity } from '../disk/data-directory.ts'
import { NodeError } from '../error.ts'
import { pagesIn } from './stopped-node.ts'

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

/** Throws `NodeError` if a path is not a data directory, or if its node is running. */
export async function verifyAudits(
  directories: readonly string[],
): Promise<readonly DiskAuditResult[]> {
  const disks: Disk[] = []
  try {
    for (const data of directories) disks.push(await open(data))
    const shared: (readonly [Disk, LatestValues])[] = []
    for (const disk of disks) shared.push([disk, await readSystemRows(disk.store)])
    const checkpoints = shared.flatMap(([, { values }]) => checkpointsIn(values))
    const witnesses = disks.flatMap(readWitness)
    const results: DiskAuditResult[] = []
    for (const [disk, rows] of shared) {
      const { data, damage, identity } = disk
      const changes = { chain: 'changes', node: identity.node, data, damage } as const
      results.push(await verify(disk, checkpoints), {
        ...changes,
        ...verifyAdminChain(rows, witnesses),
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

/** Reads the audit rows of the system group. */
async function readSystemRows(store: RowStore): Promise<LatestValues> {
  const read = (key: Bytes) => store.get(key)
  const keys = currentStateKeys(SYSTEM, read)
  const rows = new LatestValues(keys, read, [NODE_CHAINS.from, ...ADMIN_PREFIXES])
  for await (const page of pagesIn(store, rows.range)) rows.add(page)
  return rows
}

const checkpointsIn = (rows: ReadonlyMap<string, Bytes>): readonly Checkpoint[] =>
  [...rows]
    .filter(([key]) => key.startsWith(NODE_CHAINS.from))
    .map(([, value]) => checkpointCodec.decode(value))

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
  for await (const page of pagesIn(store, linkRange(1, Number.MAX_SAFE_INTEGER - 1))) {
    check.add(page)
  }
  return { chain: 'decisions', node, data, damage, ...check.finish() }
}
