/** Turns the records of a backup into the rows of a new node's store. */

import { SYSTEM } from '../../actors/chainfire/system/group.ts'
import { WINDOW_KEY, windowRecord } from '../../actors/flaredb/system-records.ts'
import { decodeHead, HEAD_KEY, type RowWrite } from '../../actors/iam/rows.ts'
import type { NodeActorOptions } from '../../actors/options.ts'
import { deploymentsRecord, RECORD_KEY } from '../../api/deploy/store.ts'
import { must } from '../../base/assert.ts'
import { type Bytes, keyBytes, keyText, ownBytes } from '../../base/bytes.ts'
import { type GroupId, groupId } from '../../base/ids.ts'
import type { KeyValue } from '../../core/chainfire/kv/types.ts'
import { FIRST_REVISION } from '../../core/chainfire/mvcc/key-index.ts'
import { NO_DEPLOYMENTS } from '../../core/durable/deployments.ts'
import { changePauses, NO_PAUSES, type Pause } from '../../core/durable/pauses.ts'
import type { BackupSummary } from '../../formats/backup/reader.ts'
import type { BackupRecord } from '../../formats/backup/records.ts'
import type { StoreOp } from '../../storage/store.ts'
import { NodeError } from '../error.ts'
import type { NewCluster } from '../new-cluster/plan.ts'
import { FlareRestore } from './flare.ts'
import { RestoredGroup } from './group.ts'
import { auditRows, isDropped, RESTORER, type RestoreAudit } from './system-records.ts'

type RestoredNode = Pick<NodeActorOptions, 'node' | 'incarnation' | 'groups' | 'flare'>
type Completion = RestoreAudit &
  Pick<NewCluster, 'bumpRevision' | 'bumpMs'> & { readonly pauseEffects?: boolean }

/**
 * Revisions also rise with the age of the backup, faster than a cluster can write. A second restore
 * therefore continues above the cluster of the first.
 */
const REVISIONS_PER_MS = 100
/** 100 years. A wrong clock must not use up the safe integers. */
const MAX_AGE_MS = 100 * 365 * 86_400_000

const PAUSE_ALL = { scope: 'all', name: '', isPaused: true } as const

/** The dropped records that their replacements are derived from, with their decoders. */
const REPLACED_RECORDS = new Map<string, (value: Bytes) => unknown>([
  [HEAD_KEY, decodeHead],
  [WINDOW_KEY, windowRecord.decode],
  [RECORD_KEY, deploymentsRecord.decode],
])

/** The operations may be committed in any batches. The store is usable once all are. */
export class RestoredContents {
  /** Those with which the cluster starts, after `finish`. */
  pauses: readonly Pause[] = []
  readonly #node: RestoredNode
  readonly #groups: ReadonlyMap<GroupId, RestoredGroup>
  readonly #flare: FlareRestore
  /** The values of `REPLACED_RECORDS`. */
  readonly #previous = new Map<string, Bytes>()
  #current: GroupId | undefined

  constructor(node: RestoredNode) {
    this.#node = node
    this.#groups = new Map(node.groups.map((group) => [group, new RestoredGroup(group)]))
    this.#flare = new FlareRestore(node)
  }

  /** Takes the records in the order of the file. Throws `NodeError`. */
  add(record: BackupRecord): StoreOp[] {
    switch (record.type) {
      case 'header':
      case 'defect':
        return []
      case 'group':
        this.#current = groupId(record.name)
        return []
      case 'leases':
        return this.#group(this.#current).addLeases(record.leases)
      case 'pairs': {
        const isSystem = this.#current === SYSTEM
        const pairs = isSystem ? this.#keptRecords(record.pairs) : record.pairs
        return this.#group(this.#current).addPairs(pairs)
      }
      default:
        return this.#flare.add(record)
    }
  }

  finish(backup: BackupSummary, completion: Completion): StoreOp[] {
    const { nowMs, bumpMs, bumpRevision } = completion
    const ageMs = Math.min(Math.max(0, nowMs - backup.header.createdMs), MAX_AGE_MS)
    const bump = bumpRevision + ageMs * REVISIONS_PER_MS
    const revisionOf = (group: GroupId): number =>
      backup.manifest.groups.find(({ name }) => name === group)?.revision ?? FIRST_REVISION
    const flare = this.#flare.finish({ nowMs, bumpMs, window: this.#previous.get(WINDOW_KEY) })
    const rows = [
      ...flare.rows,
      ...this.#deploymentRows(completion),
      ...auditRows(this.#previous.get(HEAD_KEY), backup, completion),
    ]
    return [
      ...flare.ops,
      ...this.#group(SYSTEM).addPairs(pairsOf(rows, revisionOf(SYSTEM) + 1)),
      ...[...this.#groups].flatMap(([id, group]) =>
        group.finish(this.#node.node, revisionOf(id) + bump),
      ),
    ]
  }

  #deploymentRows({ pauseEffects, nowMs }: Completion): RowWrite[] {
    const stored = this.#previous.get(RECORD_KEY)
    const record = stored ? deploymentsRecord.decode(stored) : NO_DEPLOYMENTS
    const origin = { author: RESTORER, atMs: nowMs }
    const changed = pauseEffects && changePauses(record.pauses ?? NO_PAUSES, PAUSE_ALL, origin)
    if (changed && !changed.ok) throw new NodeError(changed.problem.text)
    const pauses = changed ? changed.value : record.pauses
    this.pauses = pauses?.all ?? []
    return [
      {
        key: RECORD_KEY,
        value: changed ? deploymentsRecord.encode({ ...record, pauses }) : stored,
      },
    ]
  }

  #group(id: GroupId | undefined): RestoredGroup {
    return must(id && this.#groups.get(id), 'a voter hosts the groups of a backup')
  }

  #keptRecords(pairs: readonly KeyValue[]): KeyValue[] {
    return pairs.filter((pair) => {
      const key = keyText(pair.key)
      if (REPLACED_RECORDS.has(key)) this.#remember(key, pair.value)
      return !isDropped(key) && key !== RECORD_KEY
    })
  }

  #remember(key: string, value: Bytes): void {
    try {
      REPLACED_RECORDS.get(key)?.(value)
    } catch {
      throw new NodeError(`the record ${key} in the backup is malformed; use another backup`)
    }
    this.#previous.set(key, ownBytes(value))
  }
}

/** The keys of `rows` do not exist, so there is nothing to delete. */
function pairsOf(rows: readonly RowWrite[], revision: number): KeyValue[] {
  const created = { createRevision: revision, modRevision: revision, version: 1, lease: 0n }
  return rows.flatMap(({ key, value }) => (value ? { key: keyBytes(key), value, ...created } : []))
}
