/**
 * Writes of a thread's clients go in rounds, unless they expect a version: what comes while one is under way waits for its end,
 * and then goes together, as one command to each region, at a timestamp drawn for all of them. So the busier a node is, the more
 * of its writes share questions, entries of the log and answers. One that meets nobody waits for nobody.
 *
 * Together they are done or not, but each is told for itself: where they certainly were not, each goes on alone. So does one
 * that bears a mark, wherever its answer was lost.
 */

import { type KeyText, keyText } from '../../../core/mvcc/key-text.ts'
import type {
  RegionId,
  RoutedRegion,
  SessionMark,
  Timestamp,
  WriteOp,
} from '../../../core/region/types.ts'
import type { Outside } from '../../../runtime/outside.ts'
import type { RegionWrite, RegionWriteDone } from '../../../wire/messages/region.ts'
import { Attempt } from './attempt.ts'
import type { Problem } from './outcome.ts'
import type { RegionCalls, Reply } from './region-calls.ts'
import type { StampCalls } from './stamps.ts'
import { Story } from './story.ts'

export interface RoundWrite {
  /** All in one region, none of them with an expectation. */
  readonly ops: readonly WriteOp[]
  readonly mark: SessionMark | undefined
  readonly attempt: Attempt
  written(version: Timestamp): void
  /** `lost`: it may have been done all the same. */
  failed(problem: Problem, lost: boolean): void
  /** Goes by itself from here on. `lost`, too: its mark will tell. */
  alone(lost: boolean): void
}

/** One command. */
interface Group {
  readonly region: RoutedRegion
  readonly writes: RoundWrite[]
  /** None of them twice: each write has a version of its own. */
  readonly keys: Set<KeyText>
  bytes: number
  untilMs: number
}

interface Round {
  readonly atMs: number
  /** Those that are waited for. */
  readonly open: Set<Group>
}

const MOST_KEYS = 1024
const MOST_BYTES = 256 * 1024
/** Who has less time left goes alone. */
const LEAST_MS = 2000
/** Those that wait together have about as much time as each other. */
const ALIKE_MS = 500
const CLASSES = 1024
/** So long a round is waited for: a region that takes longer than others must not hold them up. */
const PATIENCE_MS = 100
const LONGEST_MS = 1000
/** Of what a round took, before the next: those who were answered last come again, and go with it. None where rounds are short. */
const PAUSE = 1 / 8
const PAUSE_MAX_MS = 10

export class WriteRounds {
  readonly #outside: Outside
  readonly #regions: RegionCalls
  readonly #stamps: StampCalls
  /** Those that a write may still join, by region, patience, and whether their writes bear marks. */
  #joinable = new Map<number, Group>()
  #waiting: Group[] = []
  #round: Round | undefined
  /** The next one is about to begin. */
  #beginning = false
  readonly #late = new Set<RegionId>()

  constructor(outside: Outside, regions: RegionCalls, stamps: StampCalls) {
    this.#outside = outside
    this.#regions = regions
    this.#stamps = stamps
  }

  add(region: RoutedRegion, write: RoundWrite): void {
    const { leftMs } = write.attempt
    const bytes = bytesOf(write)
    if (leftMs < LEAST_MS || bytes > MOST_BYTES) {
      write.alone(false)
      return
    }
    const untilMs = this.#outside.nowMs() + leftMs
    const texts = write.ops.map(({ key }) => keyText(key))
    const group = this.#groupFor(region, write, texts, bytes, untilMs)
    group.writes.push(write)
    for (const text of texts) group.keys.add(text)
    group.bytes += bytes
    group.untilMs = Math.min(group.untilMs, untilMs)
    if (this.#round === undefined) this.#beginSoon(0)
  }

  #groupFor(
    region: RoutedRegion,
    { mark }: RoundWrite,
    texts: readonly KeyText[],
    bytes: number,
    untilMs: number,
  ): Group {
    const patience = Math.floor(untilMs / ALIKE_MS) % CLASSES
    const kind = 2 * patience + (mark === undefined ? 0 : 1)
    const place = region.descriptor.id * 2 * CLASSES + kind
    const known = this.#joinable.get(place)
    const joins =
      known !== undefined &&
      known.region === region &&
      known.keys.size + texts.length <= MOST_KEYS &&
      known.bytes + bytes <= MOST_BYTES &&
      !texts.some((text) => known.keys.has(text))
    if (joins) return known
    const group: Group = { region, writes: [], keys: new Set(), bytes: 0, untilMs }
    this.#joinable.set(place, group)
    this.#waiting.push(group)
    return group
  }

  /** With all that comes before the shard's next turn. */
  #beginSoon(afterMs: number): void {
    if (this.#beginning) return
    this.#beginning = this.#outside.later(afterMs, this.#begin)
    if (!this.#beginning) this.#begin()
  }

  readonly #begin = (): void => {
    this.#beginning = false
    const groups = this.#waiting
    if (this.#round !== undefined || groups.length === 0) return
    this.#waiting = []
    this.#joinable = new Map()
    const round: Round = { atMs: this.#outside.nowMs(), open: new Set() }
    this.#round = round
    this.#stamps.one(new Attempt(this.#outside, LONGEST_MS), (stamp) => {
      if (stamp.ok) this.#send(round, groups, stamp.value)
      else {
        this.#end(round)
        for (const { writes } of groups) for (const write of writes) write.alone(false)
      }
    })
  }

  #send(round: Round, groups: readonly Group[], stamp: Timestamp): void {
    const { open } = round
    for (const group of groups) if (!this.#late.has(group.region.descriptor.id)) open.add(group)
    for (const group of groups) {
      this.#ask(group, stamp, (reply) => {
        this.#late.delete(group.region.descriptor.id)
        open.delete(group)
        if (open.size === 0) this.#end(round)
        for (const write of group.writes) conclude(write, reply)
      })
    }
    if (open.size === 0) this.#end(round)
    else this.#lookSoon(round, open.size)
  }

  #lookSoon(round: Round, groups: number): void {
    this.#outside.later(PATIENCE_MS, () => this.#look(round, groups))
  }

  #ask({ region, writes, untilMs }: Group, stamp: Timestamp, done: (reply: Reply) => void): void {
    const { epoch } = region.descriptor
    const ops = writes.flatMap(({ ops }) => ops)
    const marks = writes.flatMap(({ mark }) => mark ?? [])
    const command = { op: 'write', ops, marks } as const
    const message: RegionWrite = { kind: 'region.write', epoch, command, stamp }
    const story = new Story(true)
    const attempt = new Attempt(this.#outside, untilMs - this.#outside.nowMs(), story)
    this.#regions.ask(region, message, { repeatable: marks.length > 0, attempt }, (reply) => {
      for (const write of writes) write.attempt.story?.shares(story)
      done(reply)
    })
  }

  /**
   * A few that take long are waited for no more, nor are their regions until they answer. Where most do, all is slow, and
   * more rounds at once would make it slower.
   */
  #look(round: Round, groups: number): void {
    if (this.#round !== round) return
    const tookMs = this.#outside.nowMs() - round.atMs
    if (2 * round.open.size > groups && tookMs < LONGEST_MS) {
      this.#lookSoon(round, groups)
      return
    }
    for (const { region } of round.open) this.#late.add(region.descriptor.id)
    this.#end(round)
  }

  #end(round: Round): void {
    if (this.#round !== round) return
    this.#round = undefined
    const tookMs = this.#outside.nowMs() - round.atMs
    const pauseMs = Math.min(PAUSE_MAX_MS, Math.floor(tookMs * PAUSE))
    if (this.#waiting.length > 0) this.#beginSoon(pauseMs)
  }
}

const bytesOf = ({ ops }: RoundWrite): number =>
  ops.reduce((sum, { key, value }) => sum + key.length + value.length, 0)

function conclude(write: RoundWrite, reply: Reply): void {
  if (reply.type === 'again') {
    const end = (problem: Problem) => write.failed(problem, reply.lost)
    const retry = () => write.alone(reply.lost)
    write.attempt.again(reply.afterMs, reply.problem, retry, end)
  } else if (reply.type === 'ends') {
    const lost = reply.problem.reason === 'undetermined'
    if (lost && write.mark === undefined) write.failed(reply.problem, lost)
    else write.alone(lost)
  } else {
    const { result } = reply.message as RegionWriteDone
    if (result.op === 'written') write.written(result.version)
    // Another's key may be the one that is locked, another's mark the one that is known.
    else write.alone(false)
  }
}
