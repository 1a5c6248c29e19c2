import { keyText } from '../mvcc/key-text.ts'
import type { HistoryRequest, WatchEvent, WatchRange } from './types.ts'
import type { Watcher } from './watcher.ts'
import type { WatcherIndex } from './watcher-index.ts'

const WATCHERS_PER_READ = 512
const REVISIONS_PER_READ = 1000

export interface HistoryRead {
  readonly request: HistoryRequest
  readonly watchers: readonly Watcher[]
}

/**
 * Builds one history read, up to `revision`, for the first `WATCHERS_PER_READ` unsynced watchers.
 */
export function readFor(ready: Iterable<Watcher>, ticket: number, revision: number): HistoryRead {
  const watchers: Watcher[] = []
  let from = revision
  for (const watcher of ready) {
    watchers.push(watcher)
    from = Math.min(from, watcher.next)
    if (watchers.length === WATCHERS_PER_READ) break
  }
  const maxRevisions = REVISIONS_PER_READ
  const ranges = rangesOf(watchers)
  return { request: { ticket, from, to: revision, maxRevisions, ranges }, watchers }
}

/** Returns the watchers that need `event`. */
export function concernedBy(index: WatcherIndex, event: WatchEvent): readonly Watcher[] {
  const concerned: Watcher[] = []
  index.visit(keyText(event.kv.key), (watcher) => {
    if (watcher.owes(event)) concerned.push(watcher)
  })
  return concerned
}

/** Groups events by the watchers that need them, in order, like etcd's `watcherBatch`. */
export function owedBy(
  index: WatcherIndex,
  events: readonly WatchEvent[],
): ReadonlyMap<Watcher, readonly WatchEvent[]> {
  const owed = new Map<Watcher, WatchEvent[]>()
  for (const event of events) {
    // Watchers with only this event share the array: thousands may watch one key.
    const alone = [event]
    for (const watcher of concernedBy(index, event)) {
      const known = owed.get(watcher)
      if (known === undefined) owed.set(watcher, alone)
      else if (known.length === 1) owed.set(watcher, [...known, event])
      else known.push(event)
    }
  }
  return owed
}

/** Returns the distinct ranges of `watchers`. */
function rangesOf(watchers: readonly Watcher[]): readonly WatchRange[] {
  const ranges = new Map<string, WatchRange>()
  for (const { request } of watchers) {
    const { key, rangeEnd } = request
    ranges.set(`${key.length}:${keyText(key)}${keyText(rangeEnd)}`, { key, rangeEnd })
  }
  return [...ranges.values()]
}
