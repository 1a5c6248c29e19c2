/** Polls one queue whenever it has room. It has no socket and no thread, so the simulator runs it too. */

import { isTransient } from '../../core/durable/operations.ts'
import { type Assignment, MAX_POLLED_ATTEMPTS } from '../../core/durable/task-queues.ts'
import { jitteredBackoffMs } from '../actors/retries.ts'
import { ATTEMPT_MS, type Problem } from '../actors/transport.ts'
import type { Isolation } from './isolation.ts'
import { RemoteAttempt, type RemoteAttemptOptions } from './remote-attempt.ts'

const MAX_BACKOFF_MS = 1000
const LEAVE_MS = 1000
/** Fewer in a row are usually those of one node. */
const LOGGED_FAILURES = 3

export interface QueueWorkerOptions extends RemoteAttemptOptions {
  readonly name: string
  readonly effects: readonly string[]
  readonly concurrency: number
  readonly isolation: Isolation
}

export class QueueWorker {
  readonly #options: QueueWorkerOptions
  readonly #running = new Set<RemoteAttempt>()
  #wake = (): void => {}
  #isStopping = false
  /** Until then, a refusal is probably a mistake in its options. */
  #wasAdmitted = false
  #failures = 0
  /** The most attempts that the next poll takes. It falls to 1 when the worker was too busy to begin one, and then doubles. */
  #window = MAX_POLLED_ATTEMPTS
  /** While an effect blocks the main thread, this is a promise for the end of that. */
  #blocked: Promise<void> | undefined

  constructor(options: QueueWorkerOptions) {
    this.#options = options
  }

  /** Resolves once it has stopped and finished its attempts, or with the problem for which its first poll was refused. */
  async run(): Promise<Problem | undefined> {
    while (!this.#isStopping) {
      const obstacle = this.#blocked ?? this.#options.isolation.ended
      const room = obstacle ? 0 : this.#options.concurrency - this.#running.size
      void obstacle?.then(() => this.#wake())
      const refusal = room === 0 ? await this.#pause(Infinity) : await this.#take(room)
      if (refusal !== undefined) return refusal
    }
    for (const attempt of this.#running) attempt.onStop()
    await Promise.all(Array.from(this.#running, ({ finished }) => finished))
    await this.#poll(0, LEAVE_MS)
    return undefined
  }

  /** The cluster ends the open poll. If the worker did, the attempts in its reply might be lost. */
  stop(): void {
    this.#isStopping = true
    this.#wake()
    void this.#poll(0, LEAVE_MS)
  }

  /** Takes no more attempts until the thread that would begin them is free again. */
  onBlocked(freed: Promise<void>): void {
    this.#window = 1
    this.#blocked ??= freed.then(() => (this.#blocked = undefined))
  }

  #poll(max: number, timeoutMs: number) {
    const { transport, queue, name: worker, effects } = this.#options
    return transport.request('poll', { queue, worker, effects, max }, timeoutMs)
  }

  async #take(room: number): Promise<Problem | undefined> {
    const { transport, queue, log } = this.#options
    const max = Math.min(room, this.#window)
    this.#window = Math.min(2 * this.#window, MAX_POLLED_ATTEMPTS)
    const outcome = await this.#poll(max, ATTEMPT_MS)
    if (!outcome.ok) {
      if (!this.#wasAdmitted && !isTransient(outcome.problem)) return outcome.problem
      if (++this.#failures === LOGGED_FAILURES)
        log.warn({ queue, reason: outcome.problem.text }, 'cannot poll queue; retrying')
      return this.#pause(jitteredBackoffMs(transport.clock, this.#failures, MAX_BACKOFF_MS))
    }
    if (!this.#wasAdmitted || this.#failures >= LOGGED_FAILURES)
      log.info({ queue }, 'serving queue')
    this.#wasAdmitted = true
    this.#failures = 0
    for (const assignment of JSON.parse(outcome.value) as Assignment[]) this.#start(assignment)
    return undefined
  }

  #start(assignment: Assignment): void {
    const attempt = new RemoteAttempt(this.#options, assignment)
    const { isolation } = this.#options
    const { lost } = assignment
    // The poll was already open when another queue got a suspect.
    if (isolation.ended)
      void attempt.giveBack({ reason: 'busy', message: 'it runs another attempt alone' })
    else attempt.begin(lost ? isolation.reserve(lost, attempt.finished) : undefined)
    isolation.add(attempt.finished)
    this.#running.add(attempt)
    void attempt.finished.then(() => {
      this.#running.delete(attempt)
      this.#wake()
    })
  }

  /** It ends early when an attempt has finished, or the worker stops. */
  #pause(ms: number): Promise<undefined> {
    return new Promise((resolve) => {
      const cancel =
        ms === Infinity ? undefined : this.#options.transport.clock.after(ms, () => this.#wake())
      this.#wake = () => {
        cancel?.()
        resolve(undefined)
      }
    })
  }
}
