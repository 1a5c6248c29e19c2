/**
 * The actors of a region whose effects wait for a place, on this thread or in a worker. Each has an entry in a *line*, one
 * for each queue of a kind, and is neither woken nor written until its turn comes.
 */

import { type KeyText, keyText } from '../../../base/bytes.ts'
import type { Batch } from '../../../core/durable/batch.ts'
import {
  backlogRange,
  backlogRow,
  lineOf,
  lineRange,
  parseBacklogRow,
} from '../../../core/durable/keys.ts'
import type { ActorRecord } from '../../../core/durable/record.ts'
import type { Timer } from '../../../runtime/index.ts'
import { scanPages } from '../host/scan.ts'
import { Line, type LineOptions, RETRY_MS } from './line.ts'
import type { WaitingQueues } from './reservations.ts'

/** Of queues that callers have chosen. Beyond this, they take turns in memory. */
const MAX_CHOSEN_LINES = 1024
const ROTATION_MS = 5000

export class Backlog implements WaitingQueues {
  /** By name. */
  readonly lines = new Map<string, Line>()
  readonly #options: LineOptions
  /** The names of those for chosen queues, oldest first. The number of the others is that of the code's effects. */
  readonly #chosen = new Set<string>()
  readonly #rotation: Timer
  #isScanning = false

  constructor(options: LineOptions) {
    this.#options = options
    this.#rotation = options.context.createTimer(() => this.start())
  }

  /** Finds the lines that are stored. */
  start(): void {
    const { from: start } = this.#options.region
    if (this.#isScanning) {
      this.#rotation.start(ROTATION_MS)
      return
    }
    this.#isScanning = true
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
      onEnd: () => (this.#isScanning = false),
    })
  }

  add(
    actor: KeyText,
    { name, firstMs, count }: ActorRecord['queues'][number],
    isSuspect = false,
  ): void {
    this.#line(lineOf(actor, name)).add(
      backlogRow(this.#options.region.from, actor, name, firstMs),
      count,
      isSuspect,
    )
  }

  onCommitted({ backlog }: Batch): void {
    for (const [entry, count] of backlog)
      this.lines.get(parseBacklogRow(entry).line)?.update(entry, count)
  }

  lacksWorker(name: string): boolean {
    const line = this.lines.get(name)
    return line?.lacksWorker === true && !line.isEmpty
  }

  close(): void {
    for (const line of this.lines.values()) line.close()
  }

  #line(name: string): Line {
    const known = this.lines.get(name)
    if (known !== undefined) return known
    const line = new Line(name, this.#options)
    if (line.isChosen && this.#chosen.size >= MAX_CHOSEN_LINES) this.#dropChosen()
    if (line.isChosen) this.#chosen.add(name)
    this.lines.set(name, line)
    return line
  }

  /** One that is empty, or else the oldest, which a later scan finds again. */
  #dropChosen(): void {
    const names = [...this.#chosen]
    const empty = names.find((name) => this.lines.get(name)?.isEmpty)
    const name = empty ?? (names[0] as string)
    this.lines.get(name)?.close()
    this.lines.delete(name)
    this.#chosen.delete(name)
    if (empty === undefined && !this.#rotation.pending) this.#rotation.start(ROTATION_MS)
  }
}
