/** Answers a listener: from the ring where it goes back so far, else from disk; with what keys were before, if asked for. */

import { intersect, keyAfter, type Range } from '../descriptor.ts'
import { FEED_BYTES_MAX } from '../limits.ts'
import type { LockTable } from '../lock-table.ts'
import type { PageReader, PageWish } from '../read/page-reader.ts'
import type { Begun } from '../read/readers.ts'
import { VisibleScan } from '../read/visible-scan.ts'
import type { VersionRow } from '../rows.ts'
import { physicalMs } from '../timestamps.ts'
import {
  type FoundRow,
  type RegionAnswer,
  type RegionDescriptor,
  type Timestamp,
  timestamp,
} from '../types.ts'
import { History } from './history.ts'
import { changeOf, fitting, type Gathered, type Obstacles, told } from './page.ts'
import { reachOf } from './reach.ts'
import type { FeedRing } from './ring.ts'
import type { ChangesWish } from './types.ts'

export interface FeedScene {
  readonly descriptor: RegionDescriptor
  readonly locks: LockTable
  readonly ring: FeedRing | undefined
}

/** Changes that are looked up side by side. */
const LOOKUPS = 32
/** The number of a read of the history; those of lookups are positions. */
const HISTORY = -1

/**
 * `at`: nothing is committed at or below any more but what locks may still become, and what is in the log already and
 * will be applied when the reader is first asked whether it is done.
 */
export function beginChanges(wish: ChangesWish, at: Timestamp, scene: FeedScene): Begun {
  const range = intersect(wish, scene.descriptor)
  const { since, rest } = wish
  const reach = range && !rest ? reachOf(scene.locks, range, at, wish.passing) : undefined
  const until = rest?.until ?? reach?.resolved ?? at
  const obstacles = reach?.locks ?? []
  if (range === undefined || until <= since) {
    const answer = { changes: [], resolved: until, rest: undefined, locks: obstacles }
    return { type: 'answer', answer: { op: 'changes', ...answer } }
  }
  const recent = () => fromRing(wish, range, until, scene)
  const history = new History(range, since, until, rest)
  return { type: 'reader', reader: new ChangesReader(wish, recent, history, obstacles) }
}

/** Undefined: it does not go back so far. Of a page before, only the rest of one commit has the ring's order. */
function fromRing(
  { since, rest }: ChangesWish,
  range: Range,
  until: Timestamp,
  { ring, descriptor }: FeedScene,
): Gathered | undefined {
  if (ring === undefined || ring.version !== descriptor.epoch.version) return undefined
  if (since < ring.floor || (rest !== undefined && until - since > 1n)) return undefined
  const rows = ring.within({ from: range.from, to: rest?.key ?? range.to }, since, until)
  return { rows, since, until, order: 'commits', end: undefined }
}

class ChangesReader implements PageReader {
  readonly #wish: ChangesWish
  readonly #recent: () => Gathered | undefined
  readonly #history: History
  readonly #obstacles: Obstacles
  #begunOn: 'nothing' | 'ring' | 'history' = 'nothing'
  #gathered: Gathered | undefined
  /** The first so many of what was gathered fit the answer, if nothing is looked up. */
  #fitting = 0
  readonly #lookups = new Map<number, VisibleScan>()
  readonly #previous: (FoundRow | undefined)[] = []
  readonly #wanted: number[] = []
  #begun = 0
  #bytes = 0
  #asked = false

  constructor(
    wish: ChangesWish,
    recent: () => Gathered | undefined,
    history: History,
    obstacles: Obstacles,
  ) {
    this.#wish = wish
    this.#recent = recent
    this.#history = history
    this.#obstacles = obstacles
  }

  get done(): boolean {
    if (this.#begunOn === 'nothing') this.#beginOn()
    if (this.#gathered === undefined) return false
    return !this.#wish.previous || (this.#lookups.size === 0 && !this.#goesOn())
  }

  wants(): readonly PageWish[] {
    if (this.#gathered === undefined) return this.#readOn()
    while (this.#goesOn() && this.#lookups.size < LOOKUPS) this.#lookUp()
    return this.#wanted.splice(0).map((read) => ({
      read,
      span: (this.#lookups.get(read) as VisibleScan).span(),
    }))
  }

  found(read: number, rows: readonly VersionRow[], more: boolean): void {
    if (read === HISTORY) this.#foundHistory(rows, more)
    else this.#foundPrevious(read, rows, more)
  }

  answer(): RegionAnswer {
    const gathered = this.#gathered as Gathered
    const { keysOnly, previous } = this.#wish
    const count = previous ? this.#begun : this.#fitting
    const changes = gathered.rows
      .slice(0, count)
      .map((row, at) => changeOf(row, keysOnly, this.#previous[at]))
    return { op: 'changes', ...told(gathered, changes, this.#obstacles) }
  }

  #beginOn(): void {
    const recent = this.#recent()
    this.#begunOn = recent === undefined ? 'history' : 'ring'
    if (recent !== undefined) this.#gather(recent)
  }

  #readOn(): readonly PageWish[] {
    if (this.#asked) return []
    this.#asked = true
    return [{ read: HISTORY, span: this.#history.span() }]
  }

  #foundHistory(rows: readonly VersionRow[], more: boolean): void {
    const history = this.#history
    this.#asked = false
    history.add(rows, more)
    if (history.done) this.#gather({ ...history.told, order: 'backwards' })
  }

  #gather(gathered: Gathered): void {
    this.#gathered = gathered
    this.#fitting = fitting(gathered.rows, this.#wish.keysOnly)
  }

  #goesOn(): boolean {
    const { previous } = this.#wish
    return previous && this.#begun < this.#fitting && this.#bytes < FEED_BYTES_MAX
  }

  /** As a read right before the change would have found it. */
  #lookUp(): void {
    const row = this.#gathered?.rows[this.#begun] as VersionRow
    const { keysOnly } = this.#wish
    const scan = new VisibleScan({
      from: row.key,
      to: keyAfter(row.key),
      at: timestamp(row.commit - 1n),
      nowMs: physicalMs(row.commit),
      reverse: false,
      keysOnly,
      limit: 1,
    })
    this.#lookups.set(this.#begun, scan)
    this.#wanted.push(this.#begun)
    this.#bytes += row.key.length + row.value.length
    this.#begun += 1
  }

  #foundPrevious(read: number, rows: readonly VersionRow[], more: boolean): void {
    const scan = this.#lookups.get(read)
    if (scan === undefined) return
    scan.add(rows, more)
    if (!scan.done) {
      this.#wanted.push(read)
      return
    }
    this.#lookups.delete(read)
    const [row] = scan.take()
    this.#previous[read] = row
    this.#bytes += row?.value.length ?? 0
  }
}
