/** The attempts of effects that one host's batch has claimed. They start only if it commits. */

import type { KeyText } from '../../../base/bytes.ts'
import type { LoadedActor } from '../../../core/durable/batch.ts'
import type { Interruption } from '../../../core/durable/lost-attempts.ts'
import type { ActorRecord } from '../../../core/durable/record.ts'
import { type AttemptEnd, findQueue, queueOf } from '../../../core/durable/tasks.ts'
import type { ActorId } from '../../../core/durable/types.ts'
import type { Claim } from './attempt.ts'
import type { EffectRunner } from './effect-runner.ts'
import type { Take } from './take.ts'

/** An attempt that is lost with its process does not count, but it may be what ends the processes. */
const MAX_LOST_ATTEMPTS = 20

export interface WaitingQueues {
  /** Call it once it is committed that the queue has found no place. */
  add(actor: KeyText, queue: ActorRecord['queues'][number], isSuspect: boolean): void
  /** Whether it is the turn of this queue. */
  isResumed(actor: KeyText, queue: string): boolean
  /** The worker's request for which that queue has its turn. */
  readonly take: Take | undefined
  lacksWorker(line: string): boolean
}

export class Claims {
  readonly #runner: EffectRunner
  readonly #backlog: WaitingQueues
  readonly #claims: Claim[] = []
  readonly #taken: { readonly take: Take; readonly claim: Claim }[] = []
  /** The attempts of workers that the batch ends. */
  readonly #ended: Parameters<EffectRunner['observeRemote']>[] = []
  /** The queues that found no place. If one waited after a failed commit, it would be resumed at once, and fail again. */
  readonly #blocked: {
    readonly actor: LoadedActor
    readonly name: string
    readonly isSuspect: boolean
  }[] = []

  constructor(runner: EffectRunner, backlog: WaitingQueues) {
    this.#runner = runner
    this.#backlog = backlog
  }

  readonly lacksWorker = (line: string): boolean => this.#backlog.lacksWorker(line)

  /** See `Environment.claim`. */
  claim(claim: Claim, loaded: LoadedActor, needsWorker = false) {
    const { effect, actor, task } = claim
    const name = queueOf(task)
    // Its lease has ended because its reports could not be committed. Another attempt would repeat its work.
    if (this.#runner.has(actor, task.id)) return 'running'
    const allowed = Math.max(effect.retry.attempts, task.failed?.count ?? 0)
    // A suspect has a stricter limit of its own.
    const isSuspect = needsWorker && task.lost !== undefined
    if (!isSuspect && task.attempts > allowed + MAX_LOST_ATTEMPTS) return 'exhausted'
    if (
      needsWorker
        ? this.#give(claim)
        : this.#acquire(claim, this.#backlog.isResumed(loaded.row, name))
    )
      return 'claimed'
    this.#blocked.push({ actor: loaded, name, isSuspect })
    return 'blocked'
  }

  onRemoteEnd(claim: Claim, end: AttemptEnd | Interruption, durationMs: number): void {
    this.#ended.push([claim, end, durationMs])
  }

  beforeResult(actor: ActorId, task: number): void {
    this.#runner.beforeResult(actor, task)
  }

  onResult(actor: ActorId, task: number): void {
    this.#runner.onResult(actor, task)
  }

  /** Returns the attempts of workers that a commit has begun or ended. */
  endBatch(isCommitted: boolean): { begun: Claim[]; ended: Claim[] } {
    const [taken, ended] = [this.#taken.splice(0), this.#ended.splice(0)]
    for (const claim of this.#claims.splice(0)) {
      if (isCommitted) this.#runner.start(claim)
      else this.#runner.release(claim.effect)
    }
    for (const { actor, name, isSuspect } of this.#blocked.splice(0)) {
      const queue = isCommitted ? findQueue(actor.record, name) : undefined
      if (queue !== undefined) this.#backlog.add(actor.row, queue, isSuspect)
    }
    if (!isCommitted) {
      for (const { take, claim } of taken) take.remove(claim)
      return { begun: [], ended: [] }
    }
    for (const each of ended) this.#runner.observeRemote(...each)
    const finished = ended.filter(([, { type }]) => type !== 'lost' && type !== 'not-begun')
    return { begun: taken.map(({ claim }) => claim), ended: finished.map(([claim]) => claim) }
  }

  #acquire(claim: Claim, isResumed: boolean): boolean {
    const isClaimed = this.#runner.acquire(claim.effect, isResumed)
    if (isClaimed) this.#claims.push(claim)
    return isClaimed
  }

  #give(claim: Claim): boolean {
    const { take } = this.#backlog
    if (claim.task.worker === undefined || !take?.add(claim)) return false
    this.#taken.push({ take, claim })
    return true
  }
}
