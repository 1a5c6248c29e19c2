/** Pages: the bounded runs of consecutive events in which watchers are served. */

import { binarySearch } from '../../../base/binary-search.ts'
import { type KeyText, keyText } from '../../../base/bytes.ts'
import type { Event, KeyValue } from '../kv/types.ts'
import { compareRevisions, type RevisionId } from '../mvcc/key-index.ts'
import { type KeySpan, spanContains } from '../mvcc/keys.ts'
import type { Watcher } from './stream.ts'
import type { EventSlice, WatchEvent } from './types.ts'

/** Approximate encoded size of a key-value pair without its key and value. */
export const PAIR_OVERHEAD_BYTES = 48

export const pairBytes = (kv: KeyValue | undefined): number =>
  kv === undefined ? 0 : PAIR_OVERHEAD_BYTES + kv.key.length + kv.value.length

export const startOf = (revision: number): RevisionId => ({ main: revision, sub: 0 })

export const positionOf = ({ kv, sub }: WatchEvent): RevisionId => ({ main: kv.modRevision, sub })

export const watchEventOf = (
  { type, kv, previousRevision }: Event,
  sub: number,
  prevKv?: KeyValue,
): WatchEvent => ({ type, kv, previousRevision, sub, prevKv })

/** Returns the number of `events` before `position`. */
export const countBefore = (events: readonly WatchEvent[], position: RevisionId): number =>
  binarySearch(
    events.length,
    (i) => compareRevisions(positionOf(events[i] as WatchEvent), position) >= 0,
  )

/**
 * Ends a slice that starts at `from` and has no room for the event at `omitted`. Only a revision
 * that does not fit in a slice of its own is split.
 */
export function endSlice(
  from: RevisionId,
  events: readonly WatchEvent[],
  omitted: RevisionId,
): EventSlice {
  const next = omitted.main > from.main ? startOf(omitted.main) : omitted
  return { events: events.slice(0, countBefore(events, next)), next }
}

/** The events of a page that one watcher needs. */
export interface Selection {
  readonly events: readonly WatchEvent[]
  readonly bytes: number
}

/** Finds each watcher's events in a slice, in time proportional to the events of its span. */
export class Page implements EventSlice {
  readonly from: RevisionId
  readonly next: RevisionId
  readonly events: readonly WatchEvent[]
  readonly keys: readonly KeyText[]
  /** The number of events that `select` has examined. */
  examined = 0
  #previous: ReadonlyMap<WatchEvent, WatchEvent> | undefined
  /** Indexes of the events in key order. */
  #byKey: number[] | undefined
  #last: { watcher: Watcher; first: number; selection: Selection } | undefined

  constructor(from: RevisionId, { events, next }: EventSlice) {
    this.from = from
    this.next = next
    this.events = events
    this.keys = events.map(({ kv }) => keyText(kv.key))
  }

  /** The last revision of which the page is a part. */
  get revision(): number {
    return this.endsInRevision ? this.next.main : this.next.main - 1
  }

  get endsInRevision(): boolean {
    return this.next.sub > 0
  }

  /** Splits the page at or before one of its events, which must not be the first. */
  split(event: WatchEvent): readonly [Page, Page] {
    const head = endSlice(this.from, this.events, positionOf(event))
    const tail = { events: this.events.slice(head.events.length), next: this.next }
    return [new Page(this.from, head), new Page(head.next, tail)]
  }

  /** Supplies the copies of events that watchers with `prevKv` get instead. */
  setPrevious(previous: ReadonlyMap<WatchEvent, WatchEvent>): void {
    this.#previous = previous
    this.#last = undefined
  }

  /** Consecutive watchers with the same needs share the result, so that it is encoded once. */
  select(watcher: Watcher): Selection {
    const isAhead = compareRevisions(watcher.next, this.from) > 0
    const first = isAhead ? countBefore(this.events, watcher.next) : 0
    const last = this.#last
    if (last?.first === first && last.watcher.selectsLike(watcher)) return last.selection
    const { noPut, noDelete, prevKv } = watcher.request
    const events: WatchEvent[] = []
    let bytes = 0
    for (const index of this.#indexesIn(watcher.span)) {
      this.examined++
      let event = this.events[index] as WatchEvent
      if (index < first || (event.type === 'put' ? noPut : noDelete)) continue
      if (prevKv) event = this.#previous?.get(event) ?? event
      events.push(event)
      bytes += pairBytes(event.kv) + pairBytes(event.prevKv)
    }
    this.#last = { watcher, first, selection: { events, bytes } }
    return this.#last.selection
  }

  #indexesIn(span: KeySpan): readonly number[] {
    const { keys } = this
    const keyAt = (index: number | undefined) => keys[index as number] as KeyText
    // Sorting does not pay for a page's first watcher, which is often its only one.
    if (this.#last === undefined)
      return [...keys.keys()].filter((i) => spanContains(span, keyAt(i)))
    this.#byKey ??= [...keys.keys()].sort((a, b) => (keyAt(a) < keyAt(b) ? -1 : 1))
    const byKey = this.#byKey
    const rank = (key: KeyText) => binarySearch(keys.length, (i) => keyAt(byKey[i]) >= key)
    const end = span.to === undefined ? keys.length : rank(span.to)
    return byKey.slice(rank(span.from), end).sort((a, b) => a - b)
  }
}
