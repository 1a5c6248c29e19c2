/**
 * Drops what compactions superseded, a few versions at a time, and gives way to everything else; tells
 * those who wait for it when it is done here. First the index forgets all of it, then the rows go in their
 * order: one in which something still lives is read and written anew.
 */

import type { Bytes } from '../../../base/bytes.ts'
import type { Context, Question } from '../../../runtime/actor.ts'
import { kvOp } from '../../../storage/kvrows.ts'
import type { DueRow } from '../../../storage/revision-rows.ts'
import type { KvScrubbed, KvScrubbedDone } from '../../../wire/messages/group.ts'
import { refuse } from '../../refuse.ts'
import type { Admission } from './admission.ts'
import type { Reclaim } from './reclaim.ts'
import type { Replica } from './replica.ts'

interface Waiter {
  readonly revision: number
  readonly question: Question
  readonly deadlineMs: number
}

const TIMER = 'scrub'
const TAG = 'scrub:'

export class Scrubber {
  readonly #replica: Replica
  readonly #admission: Admission
  readonly #reclaim: Reclaim
  #waiters: Waiter[] = []
  #timed = false
  /** Rows that are being read. */
  #reading: { readonly tag: string; readonly due: readonly DueRow[] } | undefined
  #number = 0

  constructor(replica: Replica, admission: Admission, reclaim: Reclaim) {
    this.#replica = replica
    this.#admission = admission
    this.#reclaim = reclaim
  }

  get waiting(): number {
    return this.#waiters.length
  }

  take({ revision }: KvScrubbed, question: Question, context: Context): void {
    const { requestTimeoutMs, maxWaiting } = this.#replica.options.limits
    if (this.#waiters.length >= maxWaiting) {
      refuse(question, 'overloaded', context)
      return
    }
    this.#waiters.push({ revision, question, deadlineMs: context.nowMs + requestTimeoutMs })
    this.#tell(context)
    this.#replica.flushSoon(context)
  }

  ownsTimer(name: string): boolean {
    return name === TIMER
  }

  ownsTag(tag: string): boolean {
    return tag.startsWith(TAG)
  }

  /** Goes on after a pause, if there is anything to drop. */
  soon(context: Context): void {
    if (this.#timed || this.#reading !== undefined) return
    if (!this.#replica.serving || !this.#replica.kv.scrubbing) return
    this.#timed = true
    context.setTimer(TIMER, this.#replica.options.limits.scrubPauseMs)
  }

  step(context: Context): void {
    this.#timed = false
    const { serving, kv, revisions, options } = this.#replica
    if (!serving) return
    if (this.#admission.takesBulk(context)) {
      if (kv.clearing) this.#clearNext(context)
      else {
        const dead = kv.scrubStep(options.limits.scrubVersions)
        revisions.died(dead)
        this.#reclaim.dropped(dead, kv.keyCount)
      }
    }
    this.soon(context)
  }

  /** The rows in which something lives. */
  fetched(tag: string, found: readonly (Bytes | undefined)[], context: Context): void {
    const reading = this.#reading
    if (reading?.tag !== tag) return
    this.#reading = undefined
    // A snapshot that began meanwhile reads them as they are.
    if (this.#replica.kv.clearing) this.#clear(reading.due, found, context)
    this.soon(context)
  }

  /** The rows are being replaced. */
  interrupt(): void {
    this.#reading = undefined
  }

  expire(context: Context): void {
    this.#waiters = this.#waiters.filter(({ deadlineMs, question }) => {
      if (deadlineMs > context.nowMs) return true
      refuse(question, 'timeout', context)
      return false
    })
  }

  #clearNext(context: Context): void {
    const { revisions, keys, options } = this.#replica
    const due = revisions.due(options.limits.scrubVersions)
    const living = due.filter(({ dead }) => !dead)
    if (living.length === 0) {
      this.#clear(due, [], context)
      return
    }
    this.#number += 1
    const tag = `${TAG}${this.#number}`
    this.#reading = { tag, due }
    context.fetch(
      living.map(({ first }) => keys.revision(first.main, first.sub)),
      tag,
    )
  }

  /** In one piece, and in order: see `KvMachine.clearing`. */
  #clear(due: readonly DueRow[], found: readonly (Bytes | undefined)[], context: Context): void {
    const { kv, keys, revisions } = this.#replica
    if (due.length > 0) {
      context.writeLazily(revisions.clear(due, found, (version) => kv.holds(version)))
      return
    }
    kv.scrubbed()
    context.writeLazily([kvOp(keys, { row: 'meta', meta: kv.meta() })])
    this.#reclaim.scrubbed(context)
    this.#tell(context)
  }

  #tell(context: Context): void {
    const { kv } = this.#replica
    const done: KvScrubbedDone = { kind: 'kv.scrubbed-done', header: this.#replica.header() }
    this.#waiters = this.#waiters.filter(({ revision, question }) => {
      if (kv.scrubbedRevision < revision) return true
      context.answerNow(question, done)
      return false
    })
  }
}
