/**
 * A stream of changes over all the regions of a range. The range is cut along regions into parts; each is asked by
 * itself, again as soon as its answer was taken, and resolved is the lowest of all. Routes are mended on the way: a
 * part goes on from where it was, at whoever has its keys now.
 *
 * Promises: each change above where it began, and at or below what is resolved, was told once, each key's in their
 * order; nothing at or below is told afterwards. Leaves to others: coming back after its end, from what was resolved.
 */

import { type Bytes, compareBytes } from '../../../base/bytes.ts'
import { cutPart, type Part, toldPart } from '../../../core/region/feed/part.ts'
import type { Change, ChangesTold, ChangesWish } from '../../../core/region/feed/types.ts'
import { later, NEVER } from '../../../core/region/timestamps.ts'
import {
  type Lock,
  type NamespaceId,
  namespaceId,
  type RegionAnswer,
  type RoutedRegion,
  type Timestamp,
} from '../../../core/region/types.ts'
import type { Outside } from '../../../runtime/outside.ts'
import type { RegionChanges, RegionReadDone } from '../../../wire/messages/region.ts'
import { Attempt } from './attempt.ts'
import type { Directory } from './directory.ts'
import type { DriverCalls } from './driver-calls.ts'
import type { LockCalls } from './lock-calls.ts'
import type { Outcome, Problem } from './outcome.ts'
import { type ScanRange, tooOld } from './read-calls.ts'
import type { RegionCalls } from './region-calls.ts'
import { keepSafePoint } from './safe-point-hold.ts'
import type { StampCalls } from './stamps.ts'

export interface WatchRequest extends ScanRange {
  /** Changes above; undefined: from now on. */
  readonly since: Timestamp | undefined
  readonly keysOnly: boolean
  /** With what each key was before. */
  readonly previous: boolean
  /** About so often resolved goes on where nothing changes. */
  readonly everyMs: number
  /** Versions above resolved are kept for so long, also after the end of the stream; 0: as long as all are. */
  readonly holdMs: number
}

export interface WatchTold {
  readonly changes: readonly Change[]
  readonly resolved: Timestamp
}

export interface WatchListener {
  /** At first where it begins; then nothing more until `more`. */
  told(told: WatchTold): void
  /** Not by `close`. What was told counts. */
  ended(problem: Problem): void
}

export interface Watching {
  more(): void
  close(): void
}

export interface WatchParts {
  readonly driver: DriverCalls
  readonly outside: Outside
  readonly directory: Directory
  readonly regions: RegionCalls
  readonly locks: LockCalls
  readonly stamps: StampCalls
}

/** Regions that one stream asks at once. */
const ASKED_MAX = 256

export class WatchCalls {
  readonly #parts: WatchParts

  constructor(parts: WatchParts) {
    this.#parts = parts
  }

  /** To be begun, or ended at once. `timeoutMs`: so long a region may be out of reach. */
  open(request: WatchRequest, timeoutMs: number, listener: WatchListener): WatchRun {
    return new WatchRun({ ...this.#parts, request, timeoutMs, listener })
  }
}

interface Run extends WatchParts {
  readonly request: WatchRequest
  readonly timeoutMs: number
  readonly listener: WatchListener
}

/** A part on its way round: waiting, asked, answered. */
interface Lap {
  part: Part
  /** Transactions that commit above `at`: they do not hold the next answer up. */
  passing: { readonly at: Timestamp; readonly starts: readonly Timestamp[] } | undefined
  /** An answer that the listener has not taken yet. */
  answer: ChangesTold | undefined
}

export class WatchRun implements Watching {
  readonly #run: Run
  readonly #laps = new Set<Lap>()
  /** To be asked. */
  #waiting: Lap[] = []
  /** With an answer. */
  #ready: Lap[] = []
  #asked = 0
  #namespace = namespaceId(0)
  #wanted = true
  #delivering = false
  #closed = false
  #resolved: Timestamp = NEVER
  #toldMs = 0
  #stamp: { readonly stamp: Timestamp; readonly atMs: number } | undefined

  constructor(run: Run) {
    this.#run = run
  }

  /** `since` was given by the oracle. */
  begin(namespace: NamespaceId, since: Timestamp): void {
    if (this.#closed) return
    const { from, to } = this.#run.request
    this.#namespace = namespace
    this.#add({ from, to, since, rest: undefined })
    this.#hold()
    this.#tell([])
    this.#deliver()
  }

  more(): void {
    this.#wanted = true
    this.#deliver()
  }

  close(): void {
    this.#closed = true
    this.#waiting = []
    this.#ready = []
  }

  end(problem: Problem): void {
    if (this.#closed) return
    this.close()
    this.#run.listener.ended(problem)
  }

  /** The safe point stays below what is resolved. */
  #hold(): void {
    const { outside, driver, stamps, request } = this.#run
    const { holdMs } = request
    if (holdMs === 0) return
    stamps.one(this.#attempt(), (drawn) => {
      // Any timestamp is given once, and so names this stream.
      if (drawn.ok)
        keepSafePoint({ outside, driver }, `watch/${drawn.value}`, holdMs, () => this.#position)
    })
  }

  /** Undefined: nobody listens any more. */
  get #position(): Timestamp | undefined {
    return this.#closed ? undefined : this.#resolved
  }

  #add(part: Part): void {
    const lap: Lap = { part, passing: undefined, answer: undefined }
    this.#laps.add(lap)
    this.#waiting.push(lap)
  }

  /** What is ready, as far as it is wanted; then on with the others. */
  #deliver(): void {
    if (this.#delivering) return
    this.#delivering = true
    while (this.#wanted && !this.#closed) {
      const lap = this.#ready.shift()
      if (lap === undefined) break
      const answer = lap.answer as ChangesTold
      this.#goesOn(lap, answer)
      this.#tell(answer.changes)
    }
    while (this.#asked < ASKED_MAX && !this.#closed) {
      const lap = this.#waiting.shift()
      if (lap === undefined) break
      this.#asked += 1
      this.#ask(lap, this.#attempt())
    }
    this.#delivering = false
  }

  #tell(changes: readonly Change[]): void {
    this.#wanted = false
    this.#toldMs = this.#run.outside.nowMs()
    this.#resolved = this.#lowest()
    this.#run.listener.told({ changes, resolved: this.#resolved })
  }

  /** Where nothing changes, it is told from time to time how far that is certain. */
  #progress(): void {
    const { outside, request } = this.#run
    const early = outside.nowMs() - this.#toldMs < request.everyMs * 0.9
    if (!early && this.#wanted && this.#lowest() > this.#resolved) this.#tell([])
  }

  #lowest(): Timestamp {
    let lowest: Timestamp | undefined
    for (const { part } of this.#laps) {
      if (lowest === undefined || part.since < lowest) lowest = part.since
    }
    return later(this.#resolved, lowest ?? this.#resolved)
  }

  #goesOn(lap: Lap, answer: ChangesTold): void {
    lap.part = toldPart(lap.part, answer)
    lap.answer = undefined
    lap.passing = undefined
    this.#waiting.push(lap)
  }

  #attempt(): Attempt {
    return new Attempt(this.#run.outside, this.#run.timeoutMs)
  }

  #ask(lap: Lap, attempt: Attempt): void {
    const namespace = this.#namespace
    this.#run.directory.region(
      { namespace, key: lap.part.from, below: false },
      attempt,
      (found) => {
        if (this.#closed) return
        if (!found.ok) {
          this.end(found.problem)
          return
        }
        this.#fit(lap, found.value)
        this.#at(lap, attempt, (stamp) => {
          if (stamp.ok) this.#send(lap, found.value, stamp.value, attempt)
          else this.end(stamp.problem)
        })
      },
    )
  }

  /** What lies behind the region is another part. */
  #fit(lap: Lap, { descriptor: { to } }: RoutedRegion): void {
    const { part } = lap
    if (!endsBefore(to, part.to)) return
    const [below, above] = cutPart(part, to)
    lap.part = below
    this.#add(above)
    this.#deliver()
  }

  /** One timestamp serves all parts for a while; a region that commits goes beyond it by itself. */
  #at(lap: Lap, attempt: Attempt, done: (stamp: Outcome<Timestamp>) => void): void {
    const { outside, stamps, request } = this.#run
    const known = this.#stamp
    const at = lap.passing?.at
    if (at !== undefined) done({ ok: true, value: at })
    else if (known !== undefined && outside.nowMs() - known.atMs < request.everyMs / 2) {
      done({ ok: true, value: known.stamp })
    } else {
      const atMs = outside.nowMs()
      stamps.one(attempt, (drawn) => {
        if (drawn.ok) this.#stamp = { stamp: drawn.value, atMs }
        done(drawn)
      })
    }
  }

  #send(lap: Lap, region: RoutedRegion, at: Timestamp, attempt: Attempt): void {
    if (this.#closed) return
    const { regions, request } = this.#run
    const { keysOnly, previous, everyMs } = request
    const passing = lap.passing?.starts ?? []
    const wish: ChangesWish = { ...lap.part, at, passing, keysOnly, previous }
    const { epoch } = region.descriptor
    const message: RegionChanges = { kind: 'region.changes', epoch, wish, waitMs: everyMs }
    const options = { repeatable: true, attempt, heldMs: everyMs }
    regions.ask(region, message, options, (reply) => {
      if (this.#closed) return
      const end = (problem: Problem) => this.end(problem)
      if (reply.type === 'ends') end(reply.problem)
      else if (reply.type === 'again') {
        attempt.again(reply.afterMs, reply.problem, () => this.#ask(lap, attempt), end)
      } else this.#answered(lap, (reply.message as RegionReadDone).answer, at)
    })
  }

  #answered(lap: Lap, answer: RegionAnswer, at: Timestamp): void {
    if (answer.op === 'too-old') {
      const outcome = tooOld(answer.safePoint)
      if (!outcome.ok) this.end(outcome.problem)
      return
    }
    if (answer.op !== 'changes') return
    const stuck = answer.rest === undefined && answer.resolved <= lap.part.since
    if (stuck && answer.locks.length > 0) {
      this.#passLocks(lap, answer.locks, at)
      return
    }
    this.#asked -= 1
    if (answer.changes.length > 0) {
      lap.answer = answer
      this.#ready.push(lap)
    } else {
      this.#goesOn(lap, answer)
      this.#progress()
    }
    this.#deliver()
  }

  /** As readers do: a transaction that lives must commit above, one that is over is resolved. */
  #passLocks(lap: Lap, locks: readonly Lock[], reader: Timestamp): void {
    const namespace = this.#namespace
    this.#run.locks.clear(locks, { namespace, reader, attempt: this.#attempt() }, (cleared) => {
      if (this.#closed) return
      this.#asked -= 1
      // What could not be cleared will be met again.
      if (cleared.ok) lap.passing = { at: reader, starts: cleared.value.passing }
      this.#waiting.push(lap)
      this.#deliver()
    })
  }
}

/** Of two ends, of which an empty one is open. */
const endsBefore = (one: Bytes, other: Bytes): boolean =>
  one.length > 0 && (other.length === 0 || compareBytes(one, other) < 0)
