/**
 * The audit chains on disks of stopped nodes, judged without any of them running. Each disk also says how far the
 * chains of the others were: together they tell more than each alone.
 */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { NewestRows } from '../actors/chainfire/rows/newest-rows.ts'
import { SYSTEM } from '../actors/chainfire/system/group.ts'
import { AuditCheck } from '../actors/iam/audit/audit-check.ts'
import { checkChanges, type Witnessed } from '../actors/iam/audit/changes-check.ts'
import { CHANGES_WORD_KEY, linkRange, readChangesWord } from '../actors/iam/audit/rows.ts'
import { checkpointShape, NODE_CHAINS } from '../actors/iam/audit/schemas.ts'
import { ADMIN_CHAIN, HEAD_KEY } from '../actors/iam/rows.ts'
import type { Bytes } from '../base/bytes.ts'
import type { Checkpoint } from '../core/iam/audit/checkpoint.ts'
import type { ChainVerdict } from '../core/iam/audit/verify.ts'
import { type LevelStore, openLevelStore, StoreOpenError } from '../storage/level/level-store.ts'
import { findLogDamage } from '../storage/level/log-check.ts'
import { CorruptRecord } from '../storage/record.ts'
import type { KeyRange, Row, Store } from '../storage/store.ts'
import { type Identity, identityOf } from './data-directory.ts'
import { NodeRefused } from './refused.ts'

export interface DiskVerdict extends ChainVerdict {
  /** `decisions`: the node's own; `changes`: of the administration, as this disk has them. */
  readonly chain: 'decisions' | 'changes'
  readonly node: string
  readonly data: string
  /** LevelDB itself will have dropped what lies behind: a sentence. */
  readonly damage: string | undefined
}

interface Disk {
  readonly data: string
  readonly identity: Identity
  readonly damage: string | undefined
  readonly store: LevelStore
}

const PAGE = { rows: 10_000, bytes: 4 * 1024 * 1024 }

/** Throws `NodeRefused` for a directory that is none, or whose node runs. */
export async function verifyAudits(
  directories: readonly string[],
): Promise<readonly DiskVerdict[]> {
  const disks: Disk[] = []
  try {
    for (const data of directories) disks.push(await open(data))
    const shared: (readonly [Disk, NewestRows])[] = []
    for (const disk of disks) shared.push([disk, await sharedRows(disk.store)])
    const known = shared.flatMap(([, { found }]) => checkpointsIn(found))
    const witnesses = disks.flatMap(witnessed)
    const verdicts: DiskVerdict[] = []
    for (const [disk, rows] of shared) {
      const { data, damage, identity } = disk
      const changes = { chain: 'changes', node: identity.node, data, damage } as const
      verdicts.push(await verify(disk, known), { ...changes, ...checkChanges(rows, witnesses) })
    }
    return verdicts
  } finally {
    for (const { store } of disks) await store.close()
  }
}

async function open(data: string): Promise<Disk> {
  const directory = join(data, 'store')
  if (!existsSync(join(data, 'FORMAT')) || !existsSync(directory)) {
    throw new NodeRefused(`${data} is no data directory of a node; give the one that data: names`)
  }
  const identity = identityOf(data)
  const torn = findLogDamage(directory)
  const damage = torn && `${join(directory, torn.file)} is damaged at byte ${torn.offset}`
  try {
    const store = await openLevelStore({ directory, sync: true })
    return { data, identity, damage, store }
  } catch (error) {
    if (error instanceof StoreOpenError) throw new NodeRefused(error.message)
    throw error
  }
}

/** What this disk has of group `system`, as far as it concerns audits. */
async function sharedRows(store: Store): Promise<NewestRows> {
  const rows = new NewestRows(SYSTEM, [NODE_CHAINS.from, ADMIN_CHAIN.from, HEAD_KEY])
  for await (const page of pagesOf(store, rows.range)) rows.take(page)
  return rows
}

const checkpointsIn = (rows: ReadonlyMap<string, Bytes>): readonly Checkpoint[] =>
  [...rows]
    .filter(([key]) => key.startsWith(NODE_CHAINS.from))
    .map(([, value]) => checkpointShape.decode(value))

/** What the node signed of the chain of changes; nothing, if it never did. */
function witnessed({ identity: { node, publicKey }, store }: Disk): readonly Witnessed[] {
  const stored = store.get(CHANGES_WORD_KEY)
  if (stored === undefined) return []
  const signer = { node, publicKey: new Uint8Array(Buffer.from(publicKey, 'hex')) }
  try {
    return [{ ...signer, word: readChangesWord(stored) }]
  } catch (error) {
    if (error instanceof CorruptRecord) return [{ ...signer, word: undefined }]
    throw error
  }
}

async function verify(disk: Disk, known: readonly Checkpoint[]): Promise<DiskVerdict> {
  const { data, damage, store } = disk
  const { node, incarnation, publicKey } = disk.identity
  const chain = `${node}/${incarnation}`
  const owner = { chain, publicKey: new Uint8Array(Buffer.from(publicKey, 'hex')) }
  const own = known.filter((checkpoint) => checkpoint.chain === chain)
  const check = new AuditCheck(owner, (key) => store.get(key), own)
  for await (const page of pagesOf(store, linkRange(1, Number.MAX_SAFE_INTEGER - 1))) {
    check.take(page)
  }
  return { chain: 'decisions', node, data, damage, ...check.close() }
}

async function* pagesOf(store: Store, range: KeyRange): AsyncGenerator<readonly Row[]> {
  let { from } = range
  for (let more = true; more; ) {
    const page = await new Promise<{ rows: readonly Row[]; more: boolean }>((resolve, reject) =>
      store.scan({ from, to: range.to }, PAGE, (error, found) =>
        found === undefined ? reject(error) : resolve(found),
      ),
    )
    yield page.rows
    more = page.more
    const last = page.rows.at(-1)
    // The first key behind the last one.
    if (last !== undefined) from = new Uint8Array([...last[0], 0])
  }
}
