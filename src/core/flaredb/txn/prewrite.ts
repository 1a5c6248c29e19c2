/**
 * The prewrite phase of a transaction. The primary's batch is locked first, so every secondary lock
 * has a primary to check. Batches are regrouped after a region split.
 */

import { must } from '../../../base/assert.ts'
import { laterTs, NO_TS } from '../region/timestamps.ts'
import type { CommandResult, Lock, Timestamp } from '../region/types.ts'
import {
  type Aborted,
  aborted,
  abortOnConflict,
  abortOnFailure,
  type Batch,
  batchContains,
  mutationBytes,
  mutationsOf,
  type PendingRequests,
} from './requests.ts'
import type { TxnMutation, TxnResponse, TxnSpec } from './types.ts'

const MIN_TTL_MS = 3000
const MAX_TTL_MS = 20_000
const TTL_PER_ROOT_MIB_MS = 6000
const MIB = 1024 * 1024

/** The lock TTL grows with the square root of the transaction's size, as in TiDB. */
export const lockTtlMs = (bytes: number): number =>
  Math.round(
    Math.min(MAX_TTL_MS, Math.max(MIN_TTL_MS, TTL_PER_ROOT_MIB_MS * Math.sqrt(bytes / MIB))),
  )

const LOCK_BACKOFF_MS = 10
const MAX_LOCK_BACKOFF_MS = 400

/** Exponential backoff before checking a live lock again. */
export const lockBackoffMs = (attempts: number): number =>
  Math.min(MAX_LOCK_BACKOFF_MS, LOCK_BACKOFF_MS * 2 ** attempts)

/** About three seconds in total. Giving up breaks deadlocks between transactions. */
const MAX_LOCK_ATTEMPTS = 12

/** Limits retries when readers push the transaction above its commit timestamp. */
export const MAX_COMMIT_ATTEMPTS = 12

type Result = Extract<TxnResponse, { readonly type: 'result' }>

/** Exactly one of these is called. */
interface PrewriteCallbacks {
  /** All keys are locked. */
  locked(): void
  /** The transaction committed in one phase, by this or an earlier send. */
  committed(commitTs: Timestamp): void
  /** The abort is not yet certain if `maybeCommitted` is set. */
  failed(abort: Aborted): void
  /** A one-phase commit timed out. */
  undetermined(): void
}

export class Prewriter {
  readonly #requests: PendingRequests
  readonly #callbacks: PrewriteCallbacks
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
    this.#requests = requests
    this.#callbacks = callbacks
    this.#primary = must(spec.mutations[0], 'a transaction has at least one mutation')
    this.ttlMs = lockTtlMs(
      spec.mutations.reduce((sum, mutation) => sum + mutationBytes(mutation), 0),
    )
    this.#enqueue(spec.mutations)
  }

  #enqueue(mutations: readonly TxnMutation[]): void {
    this.#inFlight += 1
    this.#requests.group(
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
      if (this.#inFlight === 0) this.#finish(() => this.#callbacks.locked())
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
    this.#requests.command(
      batch.namespace,
      batch.keys,
      { op: 'prewrite', startTs, primary, primaryNamespace, ttlMs, mutations, onePhase },
      (response) => {
        this.#inFlight -= 1
        if (this.#finished) return
        if ('lost' in response) this.maybeCommitted ||= onePhase && response.lost
        if (response.type === 'result') this.#onResult(batch, response, attempts)
        else if (response.type === 'moved') this.#regroup(batch)
        else if (response.type === 'unknown' && onePhase)
          this.#finish(() => this.#callbacks.undetermined())
        else this.#fail(abortOnFailure(response))
      },
    )
  }

  #onResult(batch: Batch, { result, lost }: Result, attempts: number): void {
    if (isFinal(result)) this.maybeCommitted = false
    if (result.op === 'prewritten') {
      this.minCommitTs = laterTs(this.minCommitTs, result.minCommitTs)
      this.#onPrewritten(batch, result.committed)
      return
    }
    if (!lost && !this.maybeCommitted) this.maybeLocked.delete(batch)
    if (result.op === 'locked') this.#resolveLocks(batch, result.locks, attempts)
    else if (result.op === 'conflict') this.#fail(abortOnConflict(result))
    else if (result.op === 'undetermined') {
      this.#fail(
        aborted('failed', undefined, 'the start timestamp is below the GC safe point', true),
      )
    } else
      this.#fail(aborted('failed', undefined, `unexpected prewrite result: ${result.op}`, false))
  }

  #onPrewritten(batch: Batch, committed: Timestamp | undefined): void {
    if (committed !== undefined) {
      this.#finish(() => this.#callbacks.committed(committed))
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
    this.#requests.send({ type: 'resolve-locks', namespace, locks }, (response) => {
      if (response.type !== 'resolved') this.#fail(abortOnFailure(response))
      else if (response.wait) this.#pause(lockBackoffMs(attempts), retry)
      else retry()
    })
  }

  #pause(ms: number, resume: () => void): void {
    this.#requests.send({ type: 'pause', ms }, (response: TxnResponse) => {
      if (response.type === 'paused') resume()
      else this.#fail(abortOnFailure(response))
    })
  }

  #fail(abort: Aborted): void {
    this.#finish(() => this.#callbacks.failed(abort))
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
