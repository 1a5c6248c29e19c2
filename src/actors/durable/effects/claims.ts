/** The attempts of effects that one host's batch has claimed. They start only if it commits. */

import type { KeyText } from '../../../base/bytes.ts'
import type { LoadedActor } from '../../../core/durable/batch.ts'
import { findQueue } from '../../../core/durable/tasks.ts'
import type { ActorId } from '../../../core/durable/types.ts'
import type { Claim } from './attempt.ts'
import type { EffectRunner } from './effect-runner.ts'

/** An attempt that is lost with its process does not count, but it may be what ends the processes. */
const MAX_LOST_ATTEMPTS = 20

export interface WaitingQueues {
  /** Call it once it is committed that the queue has found no place. */
  add(actor: KeyText, queue: string, sinceMs: number): void
  /** Whether it is the turn of this queue. */
  isResumed(actor: KeyText, queue: string): boolean
}

export class Claims {
  readonly #runner: EffectRunner
  readonly #backlog: WaitingQueues
  readonly #claims: Claim[] = []
  /** The queues that found no place. If one waited after a failed commit, it would be resumed at once, and fail again. */
  readonly #blocked: { readonly actor: LoadedActor; readonly name: string }[] = []

  constructor(runner: EffectRunner, backlog: WaitingQueues) {
    this.#runner = runner
    this.#backlog = backlog
  }

  /** See `Environment.claim`. */
  claim(claim: Claim, loaded: LoadedActor) {
    const { effect, actor, task } = claim
    // Its lease has ended because its reports could not be committed. Another attempt would repeat its work.
    if (this.#runner.has(actor, task.id)) return 'running'
    const allowed = Math.max(effect.retry.attempts, task.failed?.count ?? 0)
    if (task.attempts > allowed + MAX_LOST_ATTEMPTS) return 'exhausted'
    if (this.#runner.acquire(effect, this.#backlog.isResumed(loaded.row, task.handler))) {
      this.#claims.push(claim)
      return 'claimed'
    }
    this.#blocked.push({ actor: loaded, name: task.handler })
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
    for (const { actor, name } of this.#blocked.splice(0)) {
      const queue = isCommitted ? findQueue(actor.record, name) : undefined
      if (queue !== undefined) this.#backlog.add(actor.row, name, queue.firstMs)
    }
  }
}
