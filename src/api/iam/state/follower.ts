/**
 * Follows what IAM keeps, on any node: reads all of it once, then asks every 300 ms what changed since. Each such read is
 * linearizable, so when it was sent is also since when nothing can be missing: that is all there is to freshness.
 *
 * Holds no records itself: those who listen do. Who needs what is newest now says `refresh`.
 */

import { rangeOf } from '../../../actors/chainfire/system/requests.ts'
import type { Bytes } from '../../../base/bytes.ts'
import type { Outside } from '../../../runtime/outside.ts'
import {
  CHANGE_LOG,
  changeKey,
  changeRecord,
  FOLLOWED,
  HEAD_KEY,
  headIn,
} from '../../../wire/iam-ledger.ts'
import { Attempt } from '../../flaredb/router/attempt.ts'
import { SystemGroup, type SystemGroupOptions, type Viewed } from './system-group.ts'

/** Between the end of one read and the next. */
export const FOLLOW_MS = 300
const TRY_MS = 2_000
const PAGE_ROWS = 500
const CHANGES_AT_ONCE = 100

/** Keeps what it needs of the rows. */
export interface Listener {
  /** All rows will come again. */
  cleared(): void
  row(key: string, value: Bytes | undefined, revision: number): void
  /** What came so far is all that there was at this revision, at which something was changed last. */
  reached(revision: number): void
}

interface Waiting {
  readonly sinceMs: number
  /** Has a read made for it; others wait for the next one. */
  readonly hurries: boolean
  readonly done: (isKnown: boolean) => void
}

export class Follower {
  readonly #outside: Outside
  readonly #group: SystemGroup
  readonly #listeners: Listener[] = []
  /** Changes seen; undefined: nothing was read yet. */
  #changes: number | undefined
  #confirmedMs = Number.NEGATIVE_INFINITY
  /** When the read under way was sent. */
  #askedMs: number | undefined
  /** When the next one is due. */
  #nextMs = Number.NEGATIVE_INFINITY
  #waiting: Waiting[] = []

  constructor(outside: Outside, options: SystemGroupOptions) {
    this.#outside = outside
    this.#group = new SystemGroup(outside, options)
  }

  /** Before `follow`. */
  listen(listener: Listener): void {
    this.#listeners.push(listener)
  }

  /** Monotonic: what was changed and answered before then is known here. */
  get confirmedMs(): number {
    return this.#confirmedMs
  }

  /** How many changes of what is followed there were, as far as it is known here. */
  get changes(): number | undefined {
    return this.#changes
  }

  /** Begins, or goes on if its timer was lost. Cheap: may be said at each request. */
  follow(): void {
    if (this.#outside.nowMs() > this.#nextMs + FOLLOW_MS) this.#ask()
  }

  /** Once all is known that was answered before this call; false: that could not be found out. */
  refresh(done: (isKnown: boolean) => void): void {
    this.#waiting.push({ sinceMs: this.#outside.nowMs(), hurries: true, done })
    this.#ask()
  }

  /** The same by a read that is due anyway, so that strangers may cause it as often as they like. */
  keepUp(done: (isKnown: boolean) => void): void {
    this.#waiting.push({ sinceMs: this.#outside.nowMs(), hurries: false, done })
    this.follow()
  }

  #ask(): void {
    if (this.#askedMs !== undefined) return
    const sentMs = this.#outside.nowMs()
    this.#askedMs = sentMs
    if (this.#changes === undefined) this.#load(sentMs)
    else this.#catchUp(sentMs, this.#changes)
  }

  #catchUp(sentMs: number, known: number): void {
    const news = rangeOf(changeKey(known + 1), CHANGE_LOG.to, CHANGES_AT_ONCE)
    this.#view([rangeOf(HEAD_KEY), news], (viewed) => {
      const [head, changes = []] = viewed.ranges
      const { changes: newest } = headIn(head?.[0]?.value)
      const first = changes[0]
      if (newest < known || (newest > known && first?.key !== changeKey(known + 1))) {
        // Too far behind, or another history.
        this.#changes = undefined
        this.#load(sentMs)
        return
      }
      for (const { value, modRevision } of changes) {
        for (const row of changeRecord.decode(value)) this.#tell(row.key, row.value, modRevision)
        for (const listener of this.#listeners) listener.reached(modRevision)
      }
      this.#changes = known + changes.length
      if (this.#changes < newest) this.#catchUp(sentMs, this.#changes)
      else this.#confirmed(sentMs)
    })
  }

  #load(sentMs: number): void {
    this.#view([rangeOf(HEAD_KEY), rangeOf(FOLLOWED.from, FOLLOWED.to, PAGE_ROWS)], (viewed) => {
      for (const listener of this.#listeners) listener.cleared()
      const head = viewed.ranges[0]?.[0]
      this.#page(viewed.ranges[1] ?? [], viewed.revision, () => {
        this.#changes = headIn(head?.value).changes
        for (const listener of this.#listeners) listener.reached(head?.modRevision ?? 0)
        this.#confirmed(sentMs)
      })
    })
  }

  /** The rest of one state, page by page. */
  #page(rows: Viewed['ranges'][number], revision: number, done: () => void): void {
    for (const { key, value, modRevision } of rows) this.#tell(key, value, modRevision)
    const last = rows.at(-1)
    if (last === undefined || rows.length < PAGE_ROWS) {
      done()
      return
    }
    const next = { ...rangeOf(`${last.key}\0`, FOLLOWED.to, PAGE_ROWS), revision }
    this.#view([next], (viewed) => this.#page(viewed.ranges[0] ?? [], revision, done))
  }

  #tell(key: string, value: Bytes | undefined, revision: number): void {
    if (key === HEAD_KEY) return
    for (const listener of this.#listeners) listener.row(key, value, revision)
  }

  #view(ranges: Parameters<SystemGroup['view']>[0], then: (viewed: Viewed) => void): void {
    this.#group.view(ranges, new Attempt(this.#outside, TRY_MS), (viewed) => {
      if (viewed.ok) then(viewed.value)
      else this.#failed()
    })
  }

  #confirmed(sentMs: number): void {
    this.#confirmedMs = sentMs
    const ready = this.#waiting.filter(({ sinceMs }) => sinceMs <= sentMs)
    this.#waiting = this.#waiting.filter(({ sinceMs }) => sinceMs > sentMs)
    this.#rest()
    for (const { done } of ready) done(true)
    if (this.#waiting.some(({ hurries }) => hurries)) this.#ask()
  }

  #failed(): void {
    const waiting = this.#waiting
    this.#waiting = []
    this.#rest()
    for (const { done } of waiting) done(false)
  }

  #rest(): void {
    this.#askedMs = undefined
    const nextMs = this.#outside.nowMs() + FOLLOW_MS
    this.#nextMs = nextMs
    this.#outside.later(FOLLOW_MS, () => {
      if (this.#nextMs === nextMs) this.#ask()
    })
  }
}
