/**
 * Takes scheduled backups into one destination, which is a directory or a bucket.
 *
 * Several nodes may have the same destination, and any of them can take its next backup. When one
 * is due, a node takes the cluster's claim (`ledger.ts`), and lists the destination. If another
 * node has been faster, it finds that node's backup, and waits for the next interval. So each
 * destination gets one backup per interval, and the file names are all the state that a schedule
 * needs.
 *
 * No older backup is deleted (`retention.ts`) until the new one has been read back from the
 * destination, and the ledger has recorded that. So a destination always keeps a backup that every
 * node knows to be good.
 */

import { createHash } from 'node:crypto'
import type { Bytes } from '../../base/bytes.ts'
import type { Log, Meter } from '../../base/ports.ts'
import { describeDefects } from '../../formats/backup/defects.ts'
import { NodeError } from '../error.ts'
import type { BackupDestination } from './destination.ts'
import { fileError, INCOMPLETE_SUFFIX, isIncomplete } from './file.ts'
import { type BackupLedger, CLAIM_MS } from './ledger.ts'
import { type BackupFile, backupName, backupsAmong } from './names.ts'
import { outdatedByAttempt, outdatedByGood } from './retention.ts'

export interface ScheduleOptions {
  readonly destination: BackupDestination
  readonly ledger: Pick<BackupLedger, 'claim' | 'begin' | 'isUnchecked' | 'confirm' | 'release'>
  readonly node: string
  readonly intervalMs: number
  /** The number of good backups to keep, at least 1. */
  readonly keep: number
  /** Starts the names of the cluster's files. Undefined until the node knows its cluster. */
  prefix(): string | undefined
  take(): AsyncIterable<{ readonly bytes: Bytes }>
  /** The system's time in Unix milliseconds. */
  nowMs(): number
  readonly log: Log
  readonly meter: Meter
}

export interface DestinationState {
  /** The directory, or the URL of the bucket's folder. */
  readonly place: string
  /** The age of the destination's last good backup. It is infinite if there is none. */
  readonly ageMs: number
  readonly isOverdue: boolean
  /** Why this node's last attempt has failed, until the destination has a current backup. */
  readonly failure: string | undefined
  /** The names of the outdated files that the last backup could not delete. */
  readonly undeleted: readonly string[]
}

const FAILURES = 'plasma_backup_failures_total'

/** The wait after a failure, and after the start, when the cluster may not be ready. */
const DELAY_MS = 30_000
/** After a backup, or when another node has the claim, a node waits for this share of that. */
const SHORT_SHARE = 1 / 3
/** The wait after an incomplete backup, which costs as much as a good one. */
const INCOMPLETE_DELAY_MS = 300_000

/** Whether a backup of this age shows that two have been missed. */
export const isOverdue = (ageMs: number, intervalMs: number): boolean =>
  ageMs > 2 * intervalMs + DELAY_MS

export class BackupSchedule {
  readonly #options: ScheduleOptions
  readonly #createdMs: number
  /** When the last good backup began. Undefined until the destination has been listed. */
  #lastMs: number | undefined
  /** False until the first claim, which tells the cluster this node's interval. */
  #hasClaimed = false
  #claimedMs = 0
  #waitingSinceMs = 0
  #waitMs = 0
  #failure: string | undefined
  #undeleted: readonly string[] = []
  #isRunning = false
  #isStopped = false

  constructor(options: ScheduleOptions) {
    this.#options = options
    this.#createdMs = options.nowMs()
    this.#wait(DELAY_MS)
    options.meter.count(FAILURES, 0)
  }

  /** Call it every second. Takes a backup if one is due, and never rejects. */
  async tick(): Promise<void> {
    const prefix = this.#options.prefix()
    if (prefix === undefined || this.#isStopped || this.#isRunning) return
    this.#isRunning = true
    // The first backup reports a destination that cannot be listed.
    if (this.#lastMs === undefined) this.#noteLast(await this.#list(prefix).catch(() => []))
    const mayTry = this.#hasPassed(this.#waitingSinceMs, this.#waitMs)
    if (mayTry && (this.#isDue || !this.#hasClaimed)) await this.#takeTurn(prefix)
    this.#isRunning = false
  }

  /** Undefined until the destination has been listed. */
  get state(): DestinationState | undefined {
    if (this.#lastMs === undefined || this.#isStopped) return undefined
    const { destination, intervalMs, nowMs } = this.#options
    const sinceMs = Number.isFinite(this.#lastMs) ? this.#lastMs : this.#createdMs
    return {
      place: destination.locate(''),
      ageMs: Math.max(0, nowMs() - this.#lastMs),
      isOverdue: isOverdue(nowMs() - sinceMs, intervalMs),
      failure: this.#failure,
      undeleted: this.#undeleted,
    }
  }

  /** Whether a backup is being taken, or is still being abandoned. */
  get isRunning(): boolean {
    return this.#isRunning
  }

  /** Abandons a running backup. */
  stop(): void {
    this.#isStopped = true
  }

  get #isDue(): boolean {
    return this.#hasPassed(this.#lastMs ?? Number.NEGATIVE_INFINITY, this.#options.intervalMs)
  }

  /** A time in the future counts as past, so that a clock that was set back delays nothing. */
  #hasPassed(sinceMs: number, ms: number): boolean {
    const nowMs = this.#options.nowMs()
    return nowMs < sinceMs || nowMs >= sinceMs + ms
  }

  /** Makes the next try wait for `ms`, or for the interval if that is shorter, times `share`. */
  #wait(ms: number, share = 1): void {
    this.#waitingSinceMs = this.#options.nowMs()
    this.#waitMs = share * Math.min(this.#options.intervalMs, ms)
  }

  async #list(prefix: string): Promise<BackupFile[]> {
    const { destination, ledger } = this.#options
    return backupsAmong(prefix, await destination.list()).map((file) =>
      ledger.isUnchecked(file.name) ? { ...file, state: 'unchecked' } : file,
    )
  }

  /** Returns the newest good backup among `files`, and remembers its time. */
  #noteLast(files: readonly BackupFile[]): BackupFile | undefined {
    const nowMs = this.#options.nowMs()
    const last = files.findLast(({ state, startedMs }) => state === 'good' && startedMs <= nowMs)
    this.#lastMs = last?.startedMs ?? Number.NEGATIVE_INFINITY
    return last
  }

  async #takeTurn(prefix: string): Promise<void> {
    const { destination, ledger, log, meter } = this.#options
    if (!(await this.#claim())) return this.#wait(DELAY_MS, SHORT_SHARE)
    this.#hasClaimed = true
    let last: BackupFile | undefined
    try {
      if (await destination.prepare()) {
        meter.count(FAILURES)
        log.error({}, 'the upload of an earlier backup was interrupted')
      }
      const earlier = await this.#list(prefix)
      last = this.#noteLast(earlier)
      if (this.#isDue) last = (await this.#backUp(prefix, earlier)) ?? last
      else this.#failure = undefined
    } catch (error) {
      if (this.#isStopped) return
      meter.count(FAILURES)
      this.#wait(DELAY_MS)
      const place = destination.locate('')
      const { message } = fileError(`cannot use ${place}`, error) as Error
      this.#failure = message
      log.error({ file: place, error: message }, 'scheduled backup failed')
    } finally {
      await ledger.release(last)
    }
  }

  #claim(): Promise<boolean> {
    const { ledger, intervalMs, nowMs } = this.#options
    this.#claimedMs = nowMs()
    return ledger.claim(intervalMs)
  }

  /** Returns the new backup if it is good. `earlier` has the destination's files. */
  async #backUp(prefix: string, earlier: readonly BackupFile[]): Promise<BackupFile | undefined> {
    const { destination, ledger, node, keep, log, meter, nowMs } = this.#options
    const outdated = (state: BackupFile['state']) =>
      outdatedByAttempt(earlier, { node, state }, this.#lastMs ?? 0)
    const partial = earlier.filter((file) => file.state === 'partial' && file.node === node)
    await this.#removeAll([...partial, ...outdated('unchecked')])
    const startedMs = nowMs()
    const name = backupName(prefix, node, startedMs)
    const file = destination.locate(name)
    await ledger.begin(name, await destination.list())
    const written = createHash('sha256')
    const saved = await destination.save(
      name,
      () => this.#pieces(),
      (bytes) => written.update(bytes),
    )
    if (isIncomplete(saved)) {
      meter.count(FAILURES)
      this.#wait(INCOMPLETE_DELAY_MS)
      const defects = describeDefects(saved.manifest.defects)
      log.error({ file: file + INCOMPLETE_SUFFIX, defects }, 'scheduled backup is incomplete')
      await this.#removeAll(outdated('incomplete'))
      this.#failure = 'the backup was incomplete'
      return undefined
    }
    await this.#checkStored(name, written.digest('hex'))
    this.#lastMs = startedMs
    this.#failure = undefined
    log.info({ file, bytes: saved.bytes, ms: nowMs() - startedMs }, 'scheduled backup saved')
    const good = { name, node, startedMs, state: 'good' } as const
    if (await ledger.confirm(good))
      this.#undeleted = await this.#removeAll(outdatedByGood(earlier, startedMs, keep))
    this.#wait(DELAY_MS, SHORT_SHARE)
    return good
  }

  async *#pieces(): AsyncGenerator<Bytes> {
    for await (const { bytes } of this.#options.take()) {
      await this.#onProgress()
      yield bytes
    }
  }

  async #onProgress(): Promise<void> {
    if (this.#isStopped) throw new NodeError('the node is stopping')
    // The backup goes on even if another node has taken the claim, because most of its work is
    // done.
    if (this.#hasPassed(this.#claimedMs, CLAIM_MS / 4)) await this.#claim()
  }

  /**
   * Reads a new backup back, because a storage or a gateway can report success for bytes that it
   * has dropped. The hash is that of the stored bytes, so this needs no private key. A file that
   * differs is removed, or it would pass for a good backup.
   */
  async #checkStored(name: string, sha256: string): Promise<void> {
    const { destination } = this.#options
    const failure = (what: string) =>
      new NodeError(
        `the storage has accepted the backup, but ${what}; check the storage, and any proxy in between`,
      )
    if (!(await destination.list()).includes(name)) throw failure('does not list it')
    const stored = createHash('sha256')
    for await (const bytes of destination.read(name)) {
      await this.#onProgress()
      stored.update(bytes)
    }
    if (stored.digest('hex') === sha256) return
    await this.#removeAll([{ name }])
    throw failure('returns other bytes')
  }

  /** Tries every file, and returns the names of those that could not be deleted. */
  async #removeAll(files: readonly Pick<BackupFile, 'name'>[]): Promise<string[]> {
    const { destination, log } = this.#options
    const undeleted: string[] = []
    for (const { name } of files) {
      // A reload may just have raised `keep`.
      if (this.#isStopped) break
      try {
        await destination.remove(name)
      } catch (error) {
        const file = destination.locate(name)
        const { message } = fileError(`cannot delete ${file}`, error) as Error
        if (!this.#undeleted.includes(name))
          log.warn({ file, error: message }, 'a backup file cannot be deleted')
        undeleted.push(name)
      }
    }
    return undeleted
  }
}
