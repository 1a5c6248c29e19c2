/**
 * What a door notes of its decisions until the node's chain has them. Allowed ones are sampled, refused ones never;
 * equal refusals within a second become one record with a count.
 *
 * It holds so much and no more. What then finds no room is counted, and the count becomes a record once there is room
 * again; whether the call that it was about may go on is the config's choice.
 */

import type { AuditRecord } from './record.ts'
import { PLAIN_RECORD } from './record.ts'

export interface DeskOptions {
  /** Each allowed decision of so many is noted; 1: all, 0: none. */
  readonly allowsEvery: number
  /** What becomes of a call whose record finds no room. */
  readonly whenFull: 'deny' | 'drop-allows'
  /** Records that may wait. */
  readonly room: number
}

/** Equal refusals of so long are one. */
export const SAME_MS = 1000
/** The details of a record that stands for several say for how many. */
export const SAMPLED = 'sampled'

interface Lost {
  readonly count: number
  readonly atMs: number
  readonly untilMs: number
}

export class Desk {
  readonly #options: DeskOptions
  /** Refusals that may still be joined by equal ones, the oldest first, and until when. */
  readonly #joined = new Map<string, { record: AuditRecord; untilMs: number }>()
  #ready: AuditRecord[] = []
  /** Handed over, and not yet known to be on disk. */
  #leaving = 0
  #allowed = 0
  readonly #lost = new Map<'allowed' | 'denied', Lost>()

  constructor(options: DeskOptions) {
    this.#options = options
  }

  get waiting(): number {
    return this.#ready.length + this.#joined.size + this.#leaving
  }

  /** False: there is no room, and the call must not go on. Only a record that is noted is made. */
  allowed(make: () => AuditRecord): boolean {
    const { allowsEvery, room, whenFull } = this.#options
    // Also when this one is not noted: whoever wants to see all must not be passed by.
    if (this.waiting >= room && whenFull === 'deny') return false
    this.#allowed += 1
    if (allowsEvery === 0 || this.#allowed % allowsEvery !== 0) return true
    const record = make()
    if (this.waiting >= room) this.#lose('allowed', record)
    else if (allowsEvery === 1) this.#ready.push(record)
    else {
      const details = { ...record.details, [SAMPLED]: allowsEvery }
      this.#ready.push({ ...record, details })
    }
    return true
  }

  /** Of a call that ends here, for whatever reason. `nowMs` is monotonic. */
  denied(record: AuditRecord, nowMs: number): void {
    const key = sameness(record)
    const joined = this.#joined.get(key)
    if (joined !== undefined && joined.untilMs > nowMs) {
      const { count } = joined.record
      joined.record = { ...joined.record, count: count + 1, untilMs: record.untilMs }
      return
    }
    if (joined !== undefined) {
      this.#joined.delete(key)
      this.#ready.push(joined.record)
    }
    // A last reserve for what must never be dropped while there is any room.
    if (this.waiting >= 2 * this.#options.room) this.#lose('denied', record)
    else this.#joined.set(key, { record, untilMs: nowMs + SAME_MS })
  }

  /** What is to go to the chain now; `all`: also what might still be joined. */
  take(nowMs: number, most: number, all = false): readonly AuditRecord[] {
    for (const [key, { record, untilMs }] of this.#joined) {
      if (!all && untilMs > nowMs) break
      this.#joined.delete(key)
      this.#ready.push(record)
    }
    const told = this.#tellLost()
    const taken = this.#ready.slice(0, most - told.length)
    this.#ready = this.#ready.slice(taken.length)
    this.#leaving += taken.length
    return [...taken, ...told]
  }

  /** What `take` gave is on disk. */
  noted(records: readonly AuditRecord[]): void {
    this.#leaving -= records.filter(isNoLoss).length
  }

  /** What `take` gave is certainly not there: it waits again, before all others. */
  notTaken(records: readonly AuditRecord[]): void {
    const kept = records.filter(isNoLoss)
    this.#leaving -= kept.length
    this.#ready = [...kept, ...this.#ready]
    for (const { outcome, count, atMs, untilMs } of records.filter((each) => !isNoLoss(each))) {
      this.#lose(outcome === 'allowed' ? 'allowed' : 'denied', { count, atMs, untilMs })
    }
  }

  #lose(outcome: 'allowed' | 'denied', { count, atMs, untilMs }: Lost): void {
    const before = this.#lost.get(outcome)
    this.#lost.set(outcome, {
      count: count + (before?.count ?? 0),
      atMs: Math.min(atMs, before?.atMs ?? atMs),
      untilMs: Math.max(untilMs, before?.untilMs ?? untilMs),
    })
  }

  #tellLost(): readonly AuditRecord[] {
    const told = [...this.#lost].map(([outcome, lost]) => ({ ...LOSS, ...lost, outcome }))
    this.#lost.clear()
    return told
  }
}

const LOSS = {
  ...PLAIN_RECORD,
  kind: 'audit',
  action: 'audit:record:lose',
  reason: 'so many decisions found no room and have no records of their own',
} as const

const isNoLoss = ({ action }: AuditRecord): boolean => action !== LOSS.action

const sameness = ({
  kind,
  principal,
  action,
  resource,
  reason,
  rule,
  source,
}: AuditRecord): string => JSON.stringify([kind, principal, action, resource, reason, rule, source])
