/** A worker's process: the shipped `QueueWorker`, behind a clock and a connection that can pause or die. */

import type { Effect } from '../../src/actors/index.ts'
import { NOOP_LOG } from '../../src/base/ports.ts'
import { QueueWorker } from '../../src/client/workers/queue-worker.ts'
import type {
  Abort,
  RemoteAttempt,
  WorkerTransport,
} from '../../src/client/workers/remote-attempt.ts'
import type { Assignment } from '../../src/core/durable/queues.ts'
import { attemptOf } from '../../src/node/actors/assignment.ts'
import { type AttemptLink, runAttempt } from '../../src/node/actors/effects.ts'
import { type Job, remote } from './actors.ts'
import type { Sighting } from './checkers/attempts.ts'
import { work } from './work.ts'

const CONCURRENCY = 3
const THREAD = { runUserCode: <T>(_: unknown, run: () => T) => run(), environment: {} }

export class SimWorker {
  readonly queue: string
  /** The IDs of its attempts that take a place. */
  readonly running = new Set<string>()
  readonly #transport: WorkerTransport
  readonly #worker: QueueWorker
  readonly #effect: Effect
  /** While it is pending, the process does nothing. */
  #pause: Promise<void> = Promise.resolve()

  constructor(name: string, queue: string, given: WorkerTransport, sightings: Sighting[]) {
    const after = (ms: number, callback: () => void) => {
      let isCancelled = false
      const cancel = given.clock.after(ms, () => this.#pause.then(() => isCancelled || callback()))
      return () => {
        isCancelled = true
        cancel()
      }
    }
    const request: WorkerTransport['request'] = async (...args) => {
      await this.#pause
      const outcome = await given.request(...args)
      await this.#pause
      return outcome
    }
    const sleep = (ms: number) => new Promise<void>((resolve) => after(ms, resolve))
    const transport = { clock: { ...given.clock, after }, request }
    const start = this.#start.bind(this)
    this.queue = queue
    this.#transport = given
    this.#effect = { ...remote, run: (job, context) => work(job as Job, context, sleep, sightings) }
    this.#worker = new QueueWorker({
      transport,
      name,
      queue,
      effects: [remote.name],
      concurrency: CONCURRENCY,
      log: NOOP_LOG,
      start,
    })
    void this.#worker.run()
  }

  get isOverfull(): boolean {
    return this.running.size > CONCURRENCY
  }

  pause(ms: number): void {
    const pause = new Promise<void>((resolve) => this.#transport.clock.after(ms, resolve))
    this.#pause = this.#pause.then(() => pause)
  }

  kill(): void {
    this.#pause = new Promise(() => {})
  }

  stop(): void {
    this.#worker.stop()
  }

  #start(assignment: Assignment, attempt: RemoteAttempt): Abort {
    const link: AttemptLink = {
      end: (result) => void attempt.end(result),
      onPublished() {},
      async save(name, json) {
        const error = await attempt.save(name, json)
        if (error !== undefined) throw new Error(error)
      },
    }
    const abort = runAttempt(
      attemptOf(this.#effect, this.queue, assignment, () => {}),
      link,
      THREAD,
    )
    this.running.add(assignment.id)
    void attempt.finished.then(() => this.running.delete(assignment.id))
    return async (reason) => abort(reason)
  }
}
