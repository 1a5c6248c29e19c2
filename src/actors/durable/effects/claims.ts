/** The attempts of effects that one host's batch has claimed. They start only if it commits. */

import type { Task } from '../../../core/durable/record.ts'
import type { ActorId } from '../../../core/durable/types.ts'
import type { Claim } from './attempt.ts'
import type { EffectRunner } from './effect-runner.ts'

/** An attempt that is lost with its process does not count, but it may be what ends the processes. */
const MAX_LOST_ATTEMPTS = 20

/** Submits a job that handles one queue of an actor. */
type Submit = (actor: ActorId, queue: string, done: () => void) => unknown

const queueId = ({ kind, key }: ActorId, { handler }: Task): string => `${kind}/${key}/${handler}`

export class Claims {
  readonly #runner: EffectRunner
  /** Undefined once the host is closed, so that the runner's queues do not keep it in memory. */
  #submit: Submit | undefined
  readonly #claims: Claim[] = []
  /** The queues that found no place. If one waited after a failed commit, it would be resumed at once, and fail again. */
  readonly #blocked: Claim[] = []
  /** The queues whose turn it is. */
  readonly #resumed = new Set<string>()

  constructor(runner: EffectRunner, submit: Submit) {
    this.#runner = runner
    this.#submit = submit
  }

  /** See `Environment.claim`. */
  claim(claim: Claim) {
    const { effect, actor, task } = claim
    // Its lease has ended because its reports could not be committed. Another attempt would repeat its work.
    if (this.#runner.has(actor, task.id)) return 'running'
    const allowed = Math.max(effect.retry.attempts, task.failed?.count ?? 0)
    if (task.attempts > allowed + MAX_LOST_ATTEMPTS) return 'exhausted'
    if (this.#runner.acquire(effect, this.#resumed.has(queueId(actor, task)))) {
      this.#claims.push(claim)
      return 'claimed'
    }
    this.#blocked.push(claim)
    return 'blocked'
  }

  beforeResult(actor: ActorId, task: number): void {
    this.#runner.beforeResult(actor, task)
  }

  onResult(actor: ActorId, task: number): void {
    this.#runner.onResult(actor, task)
  }

  endBatch(isCommitted: boolean): void {
    for (const claim of this.#claims.splice(0)) {
      if (isCommitted) this.#runner.start(claim)
      else this.#runner.release(claim.effect)
    }
    for (const claim of this.#blocked.splice(0)) if (isCommitted) this.#wait(claim)
  }

  close(): void {
    this.#submit = undefined
    this.endBatch(false)
  }

  #wait({ effect, actor, task }: Claim): void {
    const id = queueId(actor, task)
    // The waiter must not keep the task's input in memory.
    const queue = task.handler
    this.#runner.wait(effect, id, (done) => {
      if (this.#submit === undefined) return done()
      this.#resumed.add(id)
      this.#submit(actor, queue, () => {
        this.#resumed.delete(id)
        done()
      })
    })
  }
}
