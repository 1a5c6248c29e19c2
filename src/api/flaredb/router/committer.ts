/**
 * Runs the two-phase commit of one transaction by performing the effects of `TxnCoordinator`. All
 * transaction commands are idempotent, so they are retried until the deadline.
 */

import type { Bytes } from '../../../base/bytes.ts'
import { containsKey } from '../../../core/flaredb/region/descriptor.ts'
import { physicalMs } from '../../../core/flaredb/region/timestamps.ts'
import type { RoutedRegion, Timestamp } from '../../../core/flaredb/region/types.ts'
import { TxnCoordinator } from '../../../core/flaredb/txn/coordinator.ts'
import { lowestFirst } from '../../../core/flaredb/txn/requests.ts'
import type {
  TxnEffect,
  TxnMutation,
  TxnOutcome,
  TxnResponse,
} from '../../../core/flaredb/txn/types.ts'
import type { Clients } from './clients.ts'
import { isStillBlocked, lockWaitMs } from './lock-resolver.ts'
import { andThen, errorOutcome, type Failure, type OnFailure, runAll, success } from './outcome.ts'
import type { TracedBackoff } from './request-trace.ts'

type Respond = (response: TxnResponse) => void

interface CommitRequest {
  readonly startTs: Timestamp
  /** For a retry: the start timestamp of the first attempt, which owns the reservations. */
  readonly firstStartTs: Timestamp | undefined
  /** At least one, and at most one for each key of a namespace. */
  readonly mutations: readonly TxnMutation[]
  readonly backoff: TracedBackoff
  readonly done: (outcome: TxnOutcome) => void
}

const LOCKED = errorOutcome('locked', 'another transaction locked a key until the deadline')

const failed = ({ problem }: Failure, lost = false): TxnResponse => ({
  type: 'failed',
  failure: problem,
  lost,
})

export class Committer {
  readonly #clients: Clients
  readonly #request: CommitRequest
  readonly #coordinator: TxnCoordinator
  #finished = false

  constructor(clients: Clients, request: CommitRequest) {
    this.#clients = clients
    this.#request = request
    this.#coordinator = new TxnCoordinator({
      startTs: request.startTs,
      reserved: request.firstStartTs !== undefined,
      mutations: lowestFirst(request.mutations),
      elapsedMs: this.#elapsedMs(),
    })
  }

  run(): void {
    this.#advance()
    this.#scheduleHeartbeat()
  }

  #advance(): void {
    for (const step of this.#coordinator.takeEffects()) {
      if (step.type === 'end') {
        this.#finished = true
        this.#request.done(step.outcome)
        continue
      }
      this.#perform(step, (response) => {
        this.#coordinator.onResponse(step.id, response)
        this.#advance()
      })
    }
  }

  #perform(step: Exclude<TxnEffect, { readonly type: 'end' }>, respond: Respond): void {
    const { timestamps, locks } = this.#clients
    const { backoff } = this.#request
    switch (step.type) {
      case 'group':
        this.#groupByRegion(step.mutations, respond)
        return
      case 'command':
        this.#sendCommand(step, false, respond)
        return
      case 'timestamp':
        timestamps.next(backoff, (now) =>
          respond(now.ok ? { type: 'timestamp', ts: now.value } : failed(now)),
        )
        return
      case 'resolve-locks': {
        const call = { namespace: step.namespace, readerTs: undefined, backoff }
        locks.resolve(step.locks, call, (alive) => {
          if (!alive.ok) respond(failed(alive))
          else if (isStillBlocked(step.locks, alive.value) && lockWaitMs(backoff) === 0) {
            respond(failed(LOCKED))
          } else respond({ type: 'resolved', alive: alive.value.length > 0 })
        })
      }
    }
  }

  #groupByRegion(mutations: readonly TxnMutation[], respond: Respond): void {
    const parts: (readonly TxnMutation[])[] = []
    runAll(
      [...Map.groupBy(mutations, ({ namespace }) => namespace)],
      ([namespace, items], finish) =>
        this.#clients.cache.groupByRegion(namespace, items, this.#request.backoff, (groups) => {
          if (groups.ok) parts.push(...groups.value.map((group) => group.items))
          finish(groups.ok ? success(undefined) : groups)
        }),
      (failure) => respond(failed(failure)),
      () => respond({ type: 'grouped', parts }),
    )
  }

  /** @param resent An earlier attempt may have been applied. */
  #sendCommand(
    step: Extract<TxnEffect, { readonly type: 'command' }>,
    resent: boolean,
    respond: Respond,
  ): void {
    const { backoff, firstStartTs: priority } = this.#request
    const { namespace, keys, command } = step
    let maybeApplied = resent
    const fail: OnFailure = (failure) => respond(failed(failure, maybeApplied))
    const retry = () => this.#sendCommand(step, maybeApplied, respond)
    const send = (region: RoutedRegion): void => {
      if (!keys.every((key) => containsKey(region.descriptor, key))) {
        respond({ type: 'moved', lost: maybeApplied })
        return
      }
      const wait = { priority, waitMs: step.wait ? lockWaitMs(backoff) : 0 }
      this.#clients.sender.write(
        region,
        command,
        { idempotent: true, backoff, wait },
        (response) => {
          if (response.type === 'reply') {
            respond({ type: 'result', result: response.value, lost: maybeApplied })
          } else if (response.type === 'failed') fail(response.failure)
          else {
            maybeApplied ||= response.maybeApplied
            backoff.retry(response.afterMs, response.failure, retry, fail)
          }
        },
      )
    }
    this.#clients.cache.locate({ namespace, key: keys[0] as Bytes }, backoff, andThen(fail, send))
  }

  /** Extends the TTL of the transaction's locks each time that half of it has passed. */
  #scheduleHeartbeat(): void {
    if (this.#finished) return
    this.#clients.external.after(this.#coordinator.ttlMs / 2, () => {
      if (this.#finished) return
      this.#coordinator.keepAlive(this.#elapsedMs())
      this.#advance()
      this.#scheduleHeartbeat()
    })
  }

  /** The age of the transaction by the oracle's clock. */
  #elapsedMs(): number {
    const nowMs = this.#clients.timestamps.estimatePhysicalMs()
    if (nowMs === undefined) return 0
    return Math.max(0, Math.round(nowMs - physicalMs(this.#request.startTs)))
  }
}
