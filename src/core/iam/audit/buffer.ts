/**
 * Buffers access decisions until they are appended to the node's audit chain. Allowed requests may
 * be sampled. Denials never are, but identical ones within a second merge into one record. On
 * overflow, each owner can still add a few records. The others are dropped, and their count is
 * logged as a record of its own.
 */

import type { AuditRecord } from './record.ts'
import { RECORD_DEFAULTS } from './record.ts'
import { ownerOf } from './shares.ts'

export interface AuditBufferOptions {
  /** Records one in this many allowed requests. 0 records none. */
  readonly allowsEvery: number
  /** Whether a full buffer rejects requests or drops their records. */
  readonly whenFull: 'deny' | 'drop-allows'
  /** In records. */
  readonly capacity: number
}

/** Identical records within this window merge into one record. */
const MERGE_WINDOW_MS = 1000
/**
 * Beyond this, windows close early. Otherwise one client could fill the buffer however fast the
 * disk is.
 */
const MAX_OPEN_WINDOWS = 1024
/** The key in `details` that holds the sampling rate. */
const SAMPLED = 'sampled'

interface DroppedRecords {
  readonly count: number
  readonly atMs: number
  readonly untilMs: number
}

export class AuditBuffer {
  readonly #options: AuditBufferOptions
  /** Records whose merge window is open, oldest first. */
  readonly #merging = new Map<string, { record: AuditRecord; untilMs: number }>()
  #ready: AuditRecord[] = []
  /** Records taken but not yet acknowledged. */
  #inFlight = 0
  #allowed = 0
  readonly #dropped = new Map<'allowed' | 'denied', DroppedRecords>()
  /** The records that overflowed since the last append, by each prefix of their owner's path. */
  readonly #reserved = new Map<string, number>()

  constructor(options: AuditBufferOptions) {
    this.#options = options
  }

  get size(): number {
    return this.#ready.length + this.#merging.size + this.#inFlight
  }

  /** Returns false if the buffer is full and the request must be rejected. */
  allowed(createRecord: () => AuditRecord): boolean {
    const { allowsEvery, capacity } = this.#options
    // Checked before sampling, so that no request bypasses a stalled audit log.
    if (this.rejectsRequests) return false
    this.#allowed += 1
    if (allowsEvery === 0 || this.#allowed % allowsEvery !== 0) return true
    const record = createRecord()
    if (!this.#admit(record, capacity)) this.#countDropped('allowed', record)
    else if (allowsEvery === 1) this.#ready.push(record)
    else {
      const details = { ...record.details, [SAMPLED]: allowsEvery }
      this.#ready.push({ ...record, details })
    }
    return true
  }

  /** Like `allowed`, but records every request, and merges identical ones. `nowMs` is monotonic. */
  allowedUnsampled(record: AuditRecord, nowMs: number): boolean {
    if (this.rejectsRequests) return false
    this.#merge('allowed', record, nowMs, this.#options.capacity)
    return true
  }

  /** Records a denied or failed request, in up to twice the capacity. `nowMs` is monotonic. */
  denied(record: AuditRecord, nowMs: number): void {
    this.#merge('denied', record, nowMs, 2 * this.#options.capacity)
  }

  /** Whether allowed requests must be refused, because they could not be recorded. */
  get rejectsRequests(): boolean {
    return this.size >= this.#options.capacity && this.#options.whenFull === 'deny'
  }

  /**
   * The number of allowed decisions that one request may have, if there is a limit. A request that
   * filled the buffer with its own records would be rejected however often it was sent again. The
   * other half of the buffer is left to the requests that run beside it.
   */
  get maxDecisionsPerRequest(): number | undefined {
    const { allowsEvery, capacity, whenFull } = this.#options
    if (whenFull !== 'deny' || allowsEvery === 0) return undefined
    return Math.ceil(capacity / 2) * allowsEvery
  }

  /**
   * Beyond `limit`, a tenant gets a sixteenth of the capacity, and each level below it half as
   * much.
   */
  #admit(record: AuditRecord, limit: number): boolean {
    const { capacity } = this.#options
    if (this.size < limit) return true
    if (this.size >= 3 * capacity) return false
    const keys = ownerOf(record).map((_, depth, path) => path.slice(0, depth + 1).join(' '))
    const countOf = (key: string): number => this.#reserved.get(key) ?? 0
    if (keys.some((key, depth) => countOf(key) >= capacity >> (4 + depth))) return false
    for (const key of keys) this.#reserved.set(key, countOf(key) + 1)
    return true
  }

  #merge(
    outcome: 'allowed' | 'denied',
    record: AuditRecord,
    nowMs: number,
    capacity: number,
  ): void {
    const key = mergeKey(record)
    const merging = this.#merging.get(key)
    if (merging !== undefined && merging.untilMs > nowMs) {
      const { count } = merging.record
      merging.record = { ...merging.record, count: count + 1, untilMs: record.untilMs }
      return
    }
    if (merging !== undefined) {
      this.#merging.delete(key)
      this.#ready.push(merging.record)
    }
    if (!this.#admit(record, capacity)) this.#countDropped(outcome, record)
    else this.#merging.set(key, { record, untilMs: nowMs + MERGE_WINDOW_MS })
  }

  /** Removes the next batch to append. `all` includes records whose merge window is still open. */
  take(nowMs: number, limit: number, all = false): readonly AuditRecord[] {
    for (const [key, { record, untilMs }] of this.#merging) {
      if (!all && untilMs > nowMs && this.#merging.size <= MAX_OPEN_WINDOWS) break
      this.#merging.delete(key)
      this.#ready.push(record)
    }
    const losses = this.#takeLossRecords()
    const batch = this.#ready.slice(0, limit - losses.length)
    this.#ready = this.#ready.slice(batch.length)
    this.#inFlight += batch.length
    return [...batch, ...losses]
  }

  /** Reports that a batch from `take` is durable. */
  acknowledge(records: readonly AuditRecord[]): void {
    this.#inFlight -= records.filter(isDecision).length
    this.#reserved.clear()
  }

  /** Returns a batch from `take` to the front of the buffer. */
  requeue(records: readonly AuditRecord[]): void {
    const kept = records.filter(isDecision)
    this.#inFlight -= kept.length
    this.#ready = [...kept, ...this.#ready]
    for (const { outcome, count, atMs, untilMs } of records.filter((each) => !isDecision(each))) {
      this.#countDropped(outcome === 'allowed' ? 'allowed' : 'denied', { count, atMs, untilMs })
    }
  }

  #countDropped(outcome: 'allowed' | 'denied', { count, atMs, untilMs }: DroppedRecords): void {
    const before = this.#dropped.get(outcome)
    this.#dropped.set(outcome, {
      count: count + (before?.count ?? 0),
      atMs: Math.min(atMs, before?.atMs ?? atMs),
      untilMs: Math.max(untilMs, before?.untilMs ?? untilMs),
    })
  }

  #takeLossRecords(): readonly AuditRecord[] {
    const losses = [...this.#dropped].map(([outcome, lost]) => ({
      ...LOSS_RECORD,
      ...lost,
      outcome,
    }))
    this.#dropped.clear()
    return losses
  }
}

const LOSS_RECORD = {
  ...RECORD_DEFAULTS,
  kind: 'audit',
  action: 'audit:record:lose',
  reason: 'the audit buffer overflowed; these decisions were not recorded individually',
} as const

/**
 * A record of a loss is recognized by its kind and not by its action, because the caller of
 * `Authorize` can choose any action.
 */
const isDecision = ({ kind }: AuditRecord): boolean => kind !== LOSS_RECORD.kind

const mergeKey = ({
  kind,
  principal,
  action,
  resource,
  reason,
  rule,
  source,
  details,
}: AuditRecord): string =>
  JSON.stringify([kind, principal, action, resource, reason, rule, source, details])
