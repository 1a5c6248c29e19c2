/**
 * The actors of a region whose effects wait for a place. Each has an entry in a *line*, one for each queue of a kind, and
 * is neither woken nor written until its turn comes. Only the head of a line is in memory.
 */

import { type KeyText, keyText } from '../../../base/bytes.ts'
import type { Batch } from '../../../core/durable/batch.ts'
import {
  actorOfRow,
  backlogRange,
  backlogRow,
  lineOf,
  lineRange,
  parseBacklogRow,
} from '../../../core/durable/keys.ts'
import { applyQueue } from '../../../core/durable/run-tasks.ts'
import { backlogRows } from '../../../core/durable/tasks.ts'
import type { Timer } from '../../../runtime/index.ts'
import type { UserCode } from '../code/invoke.ts'
import type { Effect } from '../effect.ts'
import type { ActiveActor, Job } from '../host/active-actor.ts'
import type { HostEnvironment } from '../host/environment.ts'
import type { HostContext } from '../host/host-context.ts'
import type { RegionClient } from '../host/region-client.ts'
import { lower, scanPages } from '../host/scan.ts'
import type { WaitingQueues } from './claims.ts'
import type { EffectRunner, WaitingLine } from './effect-runner.ts'

const HEAD_ROWS = 256
const RETRY_MS = 200
/** The actors of an effect that the code lacks take their turns like this, and then wait for the code. */
const MISSING_CONCURRENCY = 16

export interface BacklogOptions {
  readonly context: HostContext
  readonly region: Pick<RegionClient, 'from' | 'scan'>
  readonly environment: () => HostEnvironment
  readonly code: UserCode
  readonly effects: EffectRunner
  submit(job: Job): unknown
}

export class Backlog implements WaitingQueues {
  /** By name. One that has become empty stays, but their number is that of the code's effects. */
  readonly lines = new Map<string, Line>()
  readonly #options: BacklogOptions

  constructor(options: BacklogOptions) {
    this.#options = options
  }

  /** Finds the lines that an earlier host has left. */
  start(): void {
    const { from: start } = this.#options.region
    scanPages(this.#options, {
      ...backlogRange(start),
      limit: 1,
      retryMs: RETRY_MS,
      visit: ({ rows: [first], next }) => {
        if (first === undefined) return next
        const { line } = parseBacklogRow(keyText(first.key))
        this.#line(line).readFrom(keyText(first.key))
        return lineRange(start, line).to
      },
    })
  }

  add(actor: KeyText, queue: string, sinceMs: number): void {
    this.#line(lineOf(actor, queue)).add(
      backlogRow(this.#options.region.from, actor, queue, sinceMs),
    )
  }

  isResumed(actor: KeyText, queue: string): boolean {
    return this.lines.get(lineOf(actor, queue))?.turn === actor
  }

  close(): void {
    for (const line of this.lines.values()) line.close()
  }

  #line(name: string): Line {
    const line = this.lines.get(name) ?? new Line(name, this.#options)
    this.lines.set(name, line)
    return line
  }
}

export class Line implements WaitingLine {
  /** The actor whose job is running. */
  turn: KeyText | undefined
  readonly #options: BacklogOptions
  readonly #name: string
  readonly #queue: string
  readonly #pause: Timer
  readonly #head = new Set<KeyText>()
  /** The entries that are not in memory are all from here on. Undefined if there are none. */
  #rest: KeyText | undefined
  /** Where the read in progress has begun. */
  #reading: KeyText | undefined
  #isClosed = false

  constructor(name: string, options: BacklogOptions) {
    this.#options = options
    this.#name = name
    this.#pause = options.context.createTimer(() => this.#advance())
    this.#queue = name.slice(name.indexOf('/') + 1)
  }

  get effect(): Pick<Effect, 'name' | 'concurrency'> {
    const { handlers } = this.#options.code.kinds.get(this.#name.split('/')[0] as string) ?? {}
    return handlers?.[this.#queue]?.effect ?? { name: this.#name, concurrency: MISSING_CONCURRENCY }
  }

  /** The rows that have the entries whose turn has not come. Undefined if there are none. */
  get range(): { readonly from: KeyText; readonly to: KeyText } | undefined {
    const from = [...this.#head, this.#reading, this.#rest].reduce(lower)
    const { to } = lineRange(this.#options.region.from, this.#name)
    return from === undefined ? undefined : { from, to }
  }

  add(entry: KeyText): void {
    const isWhole = (this.#rest ?? this.#reading) === undefined
    if (isWhole && this.#head.size < this.#headRows) this.#head.add(entry)
    else this.#rest = lower(this.#rest, entry)
    this.#advance()
  }

  readFrom(entry: KeyText): void {
    this.#rest = lower(this.#rest, entry)
    this.#advance()
  }

  resume(done: () => void): boolean {
    const [entry = ''] = this.#head
    const { actor } = parseBacklogRow(entry)
    this.#head.delete(entry)
    this.#options.submit({
      actor,
      bytes: 0,
      isBackground: true,
      loadsAhead: true,
      run: (batch, loaded) => this.#takeTurn(entry, batch, loaded),
      done: (error) => {
        if (error !== undefined && !this.#isClosed) this.#retry(entry)
        done()
      },
    })
    this.#read()
    return this.#head.size > 0
  }

  close(): void {
    this.#isClosed = true
    this.#options.effects.stopWaiting(this.effect, this)
  }

  get #headRows(): number {
    return Math.min(HEAD_ROWS, this.#options.environment().limits.pageRows)
  }

  #takeTurn(entry: KeyText, batch: Batch, actor: ActiveActor): void {
    const { environment, region } = this.#options
    const { row, record } = actor
    // A rebuild can restore an entry that the actor has just left.
    if (!backlogRows(region.from, row, record).includes(entry)) batch.write(entry, undefined)
    this.turn = row
    batch.setRecord(actor, applyQueue(record, actorOfRow(row), this.#queue, environment()))
    this.turn = undefined
  }

  /** The whole line pauses, so that a full disk does not cause a commit for each entry. */
  #retry(entry: KeyText): void {
    this.#head.add(entry)
    this.#options.effects.stopWaiting(this.effect, this)
    this.#pause.start(RETRY_MS)
  }

  #advance(): void {
    this.#read()
    if (this.#head.size > 0) this.#options.effects.wait(this.effect, this)
  }

  #read(): void {
    const { context, region } = this.#options
    const from = this.#rest
    if (from === undefined || this.#reading !== undefined || this.#head.size > this.#headRows / 2)
      return
    const { to } = lineRange(region.from, this.#name)
    const end = (rest: KeyText | undefined): void => {
      this.#reading = undefined
      this.#rest = lower(this.#rest, rest)
      this.#advance()
    }
    this.#reading = from
    this.#rest = undefined
    region.scan({ from, to, limit: this.#headRows, reverse: false }, (page) => {
      if (!page.ok) return context.createTimer(() => end(from)).start(RETRY_MS)
      for (const { key } of page.value.rows) this.#head.add(keyText(key))
      end(page.value.next)
    })
  }
}
