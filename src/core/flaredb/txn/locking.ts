/**
 * The prewrite phase of a transaction. The primary's batch is locked first, so every secondary lock
 * has a primary to check. Batches are regrouped after a region split.
 */

import { must } from '../../../base/assert.ts'
import { laterTs, NO_TS } from '../region/timestamps.ts'
import type { Lock, CommandResult, Timestamp } from '../region/types.ts'
import { type Aborted, aborted, abortOnConflict, abortOnFailure } from './aborted.ts'
import type { PendingRequests } from './asking.ts'
import { type Batch, batchContains, mutationBytes, mutationsOf } from './batches.ts'
import { MAX_LOCK_ATTEMPTS, lockBackoffMs, lockTtlMs } from './patience.ts'
import type { TxnResponse, TxnMutation, TxnSpec } from './types.ts'

type Result = Extract<TxnResponse, { readonly type: 'result' }>

/** Exactly one of these is called. */
export interface PrewriteCallbacks {
  /** All keys are locked. */
  locked(): void
  /** The transaction committed in one phase, by this or an earlier send. */
  committed(at: Timestamp): void
  /** The abort is not yet certain if `maybeCommitted` is set. */
  failed(abort: Aborted): void
  /** A one-phase commit timed out. */
  undetermined(): void
}

export class Prewriter {
  readonly #asking: PendingRequests
  readonly #end: PrewriteCallbacks
  readonly #spec: TxnSpec
  readonly #primary: TxnMutation
  readonly ttlMs: number
  #queue: Batch[] = []
  /** Batches that may hold locks, now or when a delayed request arrives. */
  readonly maybeLocked = new Set<Batch>()
  #inFlight = 0
  primaryLocked = false
  /** The highest `minCommitTs` of the prewritten batches. */
  minCommitTs = NO_TS
  /** A one-phase request got no response, and no later result has settled its outcome. */
  maybeCommitted = false
  #finished = false

  constructor(spec: TxnSpec, requests: PendingRequests, callbacks: PrewriteCallbacks) {
    this.#spec = spec
    this.#asking = requests
    this.#end = callbacks
    this.#primary = must(spec.mutations[0], 'a transaction has at least one mutation')
    this.ttlMs = lockTtlMs(spec.mutations.reduce((sum, mutation) => sum + mutationBytes(mutation), 0))
    this.#enqueue(spec.mutations)
  }

  #enqueue(mutations: readonly TxnMutation[]): void {
    this.#inFlight += 1
    this.#asking.group(
      mutations,
      (batches) => {
        this.#inFlight -= 1
        this.#queue.push(...batches)
        this.#advance()
      },
      (response) => this.#fail(abortOnFailure(response)),
    )
  }

  #advance(): void {
    if (this.#finished) return
    if (this.primaryLocked) {
      for (const batch of this.#queue.splice(0)) this.#prewrite(batch, 0)
      if (this.#inFlight === 0) this.#finish(() => this.#end.locked())
    } else if (this.#inFlight === 0) {
      const first = this.#queue.find((batch) => batchContains(batch, this.#primary))
      this.#queue = this.#queue.filter((batch) => batch !== first)
      this.#prewrite(must(first, 'one batch contains the primary'), 0)
    }
  }

  #prewrite(batch: Batch, attempts: number): void {
    const { startTs, elapsedMs } = this.#spec
    const { key: primary, namespace: primaryNamespace } = this.#primary
    const mutations = mutationsOf(batch)
    const onePhase = mutations.length === this.#spec.mutations.length
    const ttlMs = elapsedMs + this.ttlMs
    this.#inFlight += 1
    this.maybeLocked.add(batch)
    this.#asking.command(
      batch.namespace,
      batch.keys,
      { op: 'prewrite', startTs, primary, primaryNamespace, ttlMs, mutations, onePhase },
      (response) => {
        this.#inFlight -= 1
        if (this.#finished) return
        if ('lost' in response) this.maybeCommitted ||= onePhase && response.lost
        if (response.type === 'result') this.#result(batch, response, attempts)
        else if (response.type === 'moved') this.#regroup(batch)
        else if (response.type === 'unknown' && onePhase) this.#finish(() => this.#end.undetermined())
        else this.#fail(abortOnFailure(response))
      },
    )
  }

  #result(batch: Batch, { result: onResult, lost }: Result, attempts: number): void {
    if (isFinal(onResult)) this.maybeCommitted = false
    if (onResult.op === 'prewritten') {
      this.minCommitTs = laterTs(this.minCommitTs, onResult.minCommitTs)
      this.#onPrewritten(batch, onResult.committed)
      return
    }
    if (!lost && !this.maybeCommitted) this.maybeLocked.delete(batch)
    if (onResult.op === 'locked') this.#resolveLocks(batch, onResult.locks, attempts)
    else if (onResult.op === 'conflict') this.#fail(abortOnConflict(onResult))
    else if (onResult.op === 'undetermined') {
      this.#fail(aborted('failed', undefined, 'the start timestamp is below the GC safe point', true))
    } else this.#fail(aborted('failed', undefined, `unexpected prewrite result: ${onResult.op}`, false))
  }

  #onPrewritten(batch: Batch, committed: Timestamp | undefined): void {
    if (committed !== undefined) {
      this.#finish(() => this.#end.committed(committed))
      return
    }
    this.primaryLocked ||= batchContains(batch, this.#primary)
    this.#advance()
  }

  #regroup(batch: Batch): void {
    this.maybeLocked.delete(batch)
    this.#enqueue(batch.mutations)
  }

  #resolveLocks(batch: Batch, locks: readonly Lock[], attempts: number): void {
    if (attempts >= MAX_LOCK_ATTEMPTS) {
      this.#fail(aborted('locked', locks[0]?.key, 'the key is locked by another transaction', true))
      return
    }
    this.#inFlight += 1
    const retry = (): void => {
      this.#inFlight -= 1
      if (!this.#finished) this.#prewrite(batch, attempts + 1)
    }
    const { namespace } = batch
    this.#asking.send({ type: 'clear', namespace, locks }, (response) => {
      if (response.type !== 'cleared') this.#fail(abortOnFailure(response))
      else if (response.wait) this.#pause(lockBackoffMs(attempts), retry)
      else retry()
    })
  }

  #pause(ms: number, resume: () => void): void {
    this.#asking.send({ type: 'pause', ms }, (response: TxnResponse) => {
      if (response.type === 'paused') resume()
      else this.#fail(abortOnFailure(response))
    })
  }

  #fail(abort: Aborted): void {
    this.#finish(() => this.#end.failed(abort))
  }

  #finish(notify: () => void): void {
    if (this.#finished) return
    this.#finished = true
    notify()
  }
}

/** Whether the result also settles all earlier sends, including those still in flight. */
const isFinal = (result: CommandResult): boolean =>
  result.op === 'prewritten' || (result.op === 'conflict' && result.reason !== 'exists')
