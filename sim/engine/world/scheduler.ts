/**
 * The discrete-event scheduler: virtual time in integer microseconds, the event queue and the
 * trace.
 *
 * Events run in order of (time, random tie-breaker, sequence number), so the same seed always
 * produces the same order. Events that are due at the same time run in random order: to order two
 * events, schedule them at different times.
 */

import { assert } from '../../../src/base/assert.ts'
import { Heap } from '../../../src/base/heap.ts'
import { hashText, RollingHash } from './hash.ts'
import type { RandomStream } from './random.ts'

/**
 * Describes an event in the trace. All fields feed the trace hash, so rewording a label changes the
 * hash of every run.
 */
interface EventLabel {
  readonly node: string
  readonly kind: string
  /** A hash of the event's payload. */
  readonly digest?: number
}

export interface ScheduledEvent {
  readonly timeUs: number
  readonly tie: number
  readonly seq: number
  readonly label: EventLabel
  run: (() => void) | undefined
}

export class Scheduler {
  /** Receives everything that feeds the trace hash. */
  onEntry: ((label: EventLabel, message: string) => void) | undefined
  readonly #ties: RandomStream
  readonly #heap = new Heap(runsBefore)
  readonly #hash = new RollingHash()
  readonly #nameHashes = new Map<string, number>()
  #nowUs: number
  #seq = 0
  #events = 0

  constructor(ties: RandomStream, startUs = 0) {
    this.#nowUs = startUs
    this.#ties = ties
  }

  get nowUs(): number {
    return this.#nowUs
  }

  get events(): number {
    return this.#events
  }

  /**
   * Schedules `run` at `timeUs`, or now if that is in the past. An event with a given `tie` uses no
   * random number, so it has no effect on the run until it is due.
   */
  at(
    timeUs: number,
    label: EventLabel,
    run: () => void,
    tie = this.#ties.uint32(),
  ): ScheduledEvent {
    assert(Number.isSafeInteger(timeUs), 'virtual time must be an integer number of microseconds')
    const event: ScheduledEvent = {
      timeUs: Math.max(timeUs, this.#nowUs),
      tie,
      seq: this.#seq++,
      label,
      run,
    }
    this.#heap.push(event)
    return event
  }

  after(delayUs: number, label: EventLabel, run: () => void): ScheduledEvent {
    return this.at(this.#nowUs + delayUs, label, run)
  }

  cancel(event: ScheduledEvent | undefined): void {
    if (event) event.run = undefined
  }

  /** Runs the next event. Returns false if none is due at or before `limitUs`. */
  step(limitUs: number): boolean {
    for (;;) {
      const next = this.#heap.first
      if (next === undefined || next.timeUs > limitUs) return false
      this.#heap.pop()
      const run = next.run
      if (run === undefined) continue
      next.run = undefined
      this.#nowUs = next.timeUs
      this.#events++
      this.#trace(next.label)
      run()
      return true
    }
  }

  /** Adds a trace entry for something that is not a scheduled event, such as a response. */
  note(node: string, kind: string, digest: number, message?: string): void {
    this.#trace({ node, kind, digest }, message)
  }

  get hash(): string {
    return this.#hash.toString()
  }

  #trace(label: EventLabel, message = ''): void {
    this.#hash.add(this.#nowUs)
    this.#hash.add(this.#nameHash(label.node))
    this.#hash.add(this.#nameHash(label.kind))
    this.#hash.add(label.digest ?? 0)
    this.onEntry?.(label, message)
  }

  #nameHash(name: string): number {
    let hash = this.#nameHashes.get(name)
    if (hash === undefined) {
      hash = hashText(name)
      this.#nameHashes.set(name, hash)
    }
    return hash
  }
}

function runsBefore(a: ScheduledEvent, b: ScheduledEvent): boolean {
  if (a.timeUs !== b.timeUs) return a.timeUs < b.timeUs
  return a.tie !== b.tie ? a.tie < b.tie : a.seq < b.seq
}
