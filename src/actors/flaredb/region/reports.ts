/**
 * Word to this node's store, which passes it on to the driver: who leads, what the region is, how big, and what it
 * has done since the last word, how old its oldest lock is; or that nothing was heard of a leader for long.
 */

import { NEVER } from '../../../core/region/timestamps.ts'
import type { Timestamp } from '../../../core/region/types.ts'
import type { Context } from '../../../runtime/actor.ts'
import { address } from '../../../runtime/address.ts'
import type { StoreReport } from '../../../wire/messages/store.ts'
import type { Commands } from './commands.ts'
import type { Reads } from './reads.ts'
import type { Replica } from './replica.ts'

/** A size that changed by less is not worth a word. */
const SIZE_STEP = 1 / 16
const SIZE_MIN = 64 * 1024
/** What was done is told so often, while anything is. */
const COUNTS_MS = 1000
const ORPHAN_MS = 30_000

export class Reports {
  readonly #replica: Replica
  readonly #commands: Commands
  readonly #reads: Reads
  #due = true
  #toldBytes = 0
  #toldLock: Timestamp | undefined = NEVER
  #toldMs = 0
  #toldLagMs = 0
  #leaderMs: number
  #orphan = false

  constructor(replica: Replica, commands: Commands, reads: Reads, nowMs: number) {
    this.#replica = replica
    this.#commands = commands
    this.#reads = reads
    this.#leaderMs = nowMs
  }

  /** Leadership, range or peers changed. */
  soon(): void {
    this.#due = true
  }

  /**
   * After each apply and at each tick. Not while children wait for their store: it would take their keys for
   * free, and let an invitation make anew what their split has written. Nor while a source does that was taken in: the
   * store would add the keys of that one to what is told here, which has them, or has lost them to a split since.
   */
  advance(context: Context): void {
    this.#lookForLeader(context)
    if (this.#replica.handingOver || this.#replica.burying) return
    const news = this.#due || this.#grew() || this.#worked(context) || this.#freed()
    if (news || this.#lags(context)) this.#tell(context)
  }

  #lookForLeader({ nowMs }: Context): void {
    if (this.#replica.leader !== undefined) this.#leaderMs = nowMs
    const orphan = nowMs - this.#leaderMs >= ORPHAN_MS
    this.#due ||= orphan !== this.#orphan
    this.#orphan = orphan
  }

  #grew(): boolean {
    const step = Math.max(SIZE_MIN, this.#toldBytes * SIZE_STEP)
    return Math.abs(this.#replica.size.bytes - this.#toldBytes) > step
  }

  #worked({ nowMs }: Context): boolean {
    return this.#commands.taken + this.#reads.taken > 0 && nowMs - this.#toldMs >= COUNTS_MS
  }

  #lagMs(nowMs: number): number {
    return this.#replica.held?.lagMs(nowMs) ?? 0
  }

  /** Other replicas lack something, or lack it no more. */
  #lags({ nowMs }: Context): boolean {
    const lagMs = this.#lagMs(nowMs)
    if (lagMs === 0) return this.#toldLagMs > 0
    return lagMs >= COUNTS_MS && nowMs - this.#toldMs >= COUNTS_MS
  }

  /** What was told holds back the safe point, and need not any more: nothing may come that would say so. */
  #freed(): boolean {
    return this.#toldLock !== undefined && this.#replica.leads && this.#oldestLock() === undefined
  }

  /** Who has only just come to lead may not have applied a lock that lies in the log. */
  #oldestLock(): Timestamp | undefined {
    const { state, term } = this.#replica
    return state.appliedTerm === term ? state.locks.oldest : NEVER
  }

  #tell(context: Context): void {
    const { descriptor, leads, term, size, options } = this.#replica
    const oldestLock = this.#oldestLock()
    const { bytes, rows } = size
    const report: StoreReport = {
      kind: 'store.report',
      descriptor,
      leads,
      term,
      bytes,
      keys: rows,
      writes: this.#commands.taken,
      reads: this.#reads.taken,
      oldestLock,
      orphan: this.#orphan,
      lagMs: this.#lagMs(context.nowMs),
    }
    this.#due = false
    this.#toldLagMs = report.lagMs
    this.#commands.taken = 0
    this.#reads.taken = 0
    this.#toldBytes = bytes
    this.#toldLock = oldestLock
    this.#toldMs = context.nowMs
    context.send(address(options.node, 'store', options.node), report)
  }
}
