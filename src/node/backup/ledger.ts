/**
 * The cluster's record of its scheduled backups, which is one row of the system group. It has two
 * jobs.
 *
 * It remembers that the cluster takes backups, and when it took the last good one. Every node reads
 * it, so the cluster notices that backups have stopped even if all nodes that took them are gone.
 * Backups contain the record, so a restored cluster notices that too.
 *
 * It also has the *claim*, with which nodes take turns. Nodes get it in the order in which they
 * have asked, so that a destination with slow backups cannot starve another. The claim only saves
 * work. If two nodes take a backup at once, for example during a partition, no backup is lost (see
 * `retention.ts`).
 */

import type { RecordStore, StoredRows } from '../../api/records/record-store.ts'
import { recordCodec } from '../../base/record-codec.ts'
import { count, type Infer, list, optional, struct, text } from '../../base/schema.ts'
import { success } from '../../core/access/outcome.ts'
import { type BackupFile, nodeOf } from './names.ts'

export const BACKUPS_KEY = 'backups'
const MAX_UNCHECKED = 64
const MAX_WAITING = 64

/** All times are in Unix milliseconds. */
export interface BackupsRecord extends Infer<typeof backupsRecord> {}
export const backupsRecord = recordCodec(
  struct({
    /** After a restore or a forced recovery, this is the old cluster's ID until the next claim. */
    clusterId: text(16),
    /**
     * When this cluster first tried to take a scheduled backup. It is 0 in a restored or recovered
     * cluster, whose first backup is overdue at once.
     */
    sinceMs: count,
    /** The interval of the node that has had the claim last. */
    intervalMs: count,
    /** The newest good backup, in any destination. */
    last: optional(struct({ node: text(256), startedMs: count })),
    claim: optional(struct({ node: text(256), untilMs: count })),
    /** The nodes that were refused the claim, with the one that has waited longest first. */
    waiting: list(text(256), MAX_WAITING),
    /**
     * The names of the latest backups that were begun, but have not been read back. An object in a
     * bucket has its final name before that check, so the name alone does not show that it is good.
     */
    unchecked: list(text(1024), MAX_UNCHECKED),
  }),
)

const NO_BACKUPS = { last: undefined, claim: undefined, waiting: [], unchecked: [] }

type GoodBackup = Pick<BackupFile, 'name' | 'node' | 'startedMs'>

/**
 * A claim ends after this long without progress, so that a node that hangs or dies blocks nobody.
 */
export const CLAIM_MS = 120_000
/** A waiting node must use the claim within this time of getting it, because it may have died. */
const HAND_OVER_MS = 15_000

export interface LedgerDeps {
  readonly records: Pick<RecordStore, 'read' | 'changeUncached'>
  readonly node: string
  /** Undefined until the node knows its cluster. */
  clusterId(): string | undefined
  nowMs(): number
}

export class BackupLedger {
  readonly #deps: LedgerDeps
  /** A good backup that the record lacks, because the system group could not be written. */
  #unrecorded: GoodBackup | undefined
  /** The backup that this node has begun last, until it is checked. The record may lack it too. */
  #begun: string | undefined
  /**
   * The record as this node has last seen it. Undefined if the cluster has no scheduled backups.
   */
  record: BackupsRecord | undefined

  constructor(deps: LedgerDeps) {
    this.#deps = deps
  }

  /** Reads the record again. It needs no quorum, and never rejects. */
  async refresh(): Promise<void> {
    if (this.#unrecorded !== undefined) await this.#change((record) => record)
    const found = await this.#deps.records.read([BACKUPS_KEY], true)
    if (found.ok) this.record = recordIn(found.value)
  }

  /**
   * Takes or extends the claim, and returns false if another node has it. Returns true if the
   * cluster cannot tell, because a backup is needed most when the cluster is in trouble.
   */
  async claim(intervalMs: number): Promise<boolean> {
    const { node, nowMs } = this.#deps
    const isRecorded = await this.#change((record) => {
      const leftMs = (record.claim?.untilMs ?? 0) - nowMs()
      // A claim that ends in the far future is from a clock that was wrong.
      const isTaken = record.claim?.node !== node && leftMs > 0 && leftMs <= 2 * CLAIM_MS
      const waiting = record.waiting.filter((each) => each !== node)
      if (!isTaken)
        return { ...record, intervalMs, waiting, claim: { node, untilMs: nowMs() + CLAIM_MS } }
      const mayQueue = !record.waiting.includes(node) && waiting.length < MAX_WAITING
      return mayQueue ? { ...record, waiting: [...waiting, node] } : undefined
    })
    return isRecorded === undefined || (isRecorded && this.record?.claim?.node === node)
  }

  /**
   * Records that a backup must not count as good until it is confirmed. `listed` has the names in
   * the destination, so that the record can forget this node's earlier files that are gone.
   */
  async begin(name: string, listed: readonly string[]): Promise<void> {
    this.#begun = name
    const isGone = (each: string) => nodeOf(each) === this.#deps.node && !listed.includes(each)
    await this.#change((record) => ({
      ...record,
      unchecked: [...record.unchecked.filter((each) => !isGone(each)), name].slice(-MAX_UNCHECKED),
    }))
  }

  /**
   * Records that a backup was read back. Returns false if the system group did not answer, in which
   * case other nodes, and this one after a restart, may take that backup for unchecked.
   */
  async confirm(good: GoodBackup): Promise<boolean> {
    this.#begun = undefined
    this.#unrecorded = good
    return (await this.#change((record) => record)) === true
  }

  /**
   * Whether a file was begun, but never checked. It is current only while this node has the claim.
   */
  isUnchecked(name: string): boolean {
    if (name === this.#unrecorded?.name) return false
    return name === this.#begun || this.record?.unchecked.includes(name) === true
  }

  /**
   * Passes this node's claim to the node that has waited longest. `last` is the newest good backup
   * in this node's destination.
   */
  async release(last: GoodBackup | undefined): Promise<void> {
    this.#unrecorded = last ?? this.#unrecorded
    await this.#change((record) => {
      if (record.claim?.node !== this.#deps.node) return record
      const [node, ...waiting] = record.waiting
      const untilMs = this.#deps.nowMs() + HAND_OVER_MS
      return { ...record, waiting, claim: node === undefined ? undefined : { node, untilMs } }
    })
  }

  #withGood(record: BackupsRecord, good: GoodBackup | undefined): BackupsRecord {
    if (good === undefined) return record
    const { name, node, startedMs } = good
    const recordedMs = record.last?.startedMs ?? 0
    // A backup in the future is from a clock that was wrong.
    const isOlder = startedMs < recordedMs && recordedMs <= this.#deps.nowMs()
    const unchecked = record.unchecked.filter((each) => each !== name)
    return { ...record, unchecked, last: isOlder ? record.last : { node, startedMs } }
  }

  /**
   * Returns whether `plan` has changed the record, or undefined if the system group did not answer.
   */
  async #change(
    plan: (record: BackupsRecord) => BackupsRecord | undefined,
  ): Promise<boolean | undefined> {
    const { records, nowMs } = this.#deps
    const clusterId = this.#deps.clusterId()
    if (clusterId === undefined) return undefined
    const good = this.#unrecorded
    const changed = await records.changeUncached([BACKUPS_KEY], (found) => {
      const stored = recordIn(found)
      const intervalMs = stored?.intervalMs ?? 0
      const fresh = { ...NO_BACKUPS, clusterId, sinceMs: stored ? 0 : nowMs(), intervalMs }
      const record = plan(this.#withGood(stored?.clusterId === clusterId ? stored : fresh, good))
      const rows = record ? [{ key: BACKUPS_KEY, value: backupsRecord.encode(record) }] : []
      return success({ rows, value: record })
    })
    if (!changed.ok) return undefined
    const { value: record } = changed.value
    this.record = record ?? this.record
    if (record !== undefined && this.#unrecorded === good) this.#unrecorded = undefined
    return record !== undefined
  }
}

function recordIn(found: StoredRows): BackupsRecord | undefined {
  const row = found.get(BACKUPS_KEY)
  return row && backupsRecord.decode(row.value)
}
