/**
 * Committing a transaction: lock all of its keys, draw the commit timestamp, commit the primary, which decides it all,
 * then the rest. Where one region holds all of it, one phase does.
 *
 * Promises: `end` comes once; committed and aborted are certain, and the one case that cannot be is called
 * undetermined. What an aborted one may have locked is taken back before it is told, as far as anybody answers.
 * Leaves to others: everything that takes time; locks that stayed, which whoever meets them resolves.
 */

import { must } from '../../../base/assert.ts'
import type { RegionResult, Timestamp } from '../region/types.ts'
import { type Aborted, aborted, conflicting, unanswered } from './aborted.ts'
import { Asking } from './asking.ts'
import { type Batch, holds, keysFrom } from './batches.ts'
import { Locking } from './locking.ts'
import { COMMIT_TRIES_MAX } from './patience.ts'
import { takeBack } from './take-back.ts'
import type { TxnAnswer, TxnAsk, TxnMutation, TxnOutcome, TxnSpec } from './types.ts'

/** Of the primary's commit. */
interface Sending {
  readonly commit: Timestamp
  /** So many timestamps were too low before. */
  readonly tries: number
  /** A sending of it was not answered: no later refusal makes it certain that nothing was done. */
  readonly lost: boolean
}

export class TxnCommit {
  readonly #start: Timestamp
  readonly #primary: TxnMutation
  readonly #asking: Asking
  readonly #locking: Locking
  /** What is locked, once all of it is. */
  #locked: readonly Batch[] = []
  /** Unanswered commits in namespaces other than the primary's. */
  #awaited = 0
  #ended = false

  constructor(spec: TxnSpec) {
    this.#start = spec.start
    this.#primary = must(spec.mutations[0], 'a transaction writes something')
    this.#asking = new Asking(this.#primary.key.length)
    this.#locking = new Locking(spec, this.#asking, {
      locked: () => {
        this.#locked = [...this.#locking.held]
        this.#drawCommit(0)
      },
      committed: (at) => this.#end({ type: 'committed', at }),
      failed: (why) => this.#abort(why),
      unanswered: () => this.#end({ type: 'undetermined' }),
    })
  }

  /** How long its locks last unless `keepAlive` is called: at half of it. */
  get ttlMs(): number {
    return this.#locking.ttlMs
  }

  take(): readonly TxnAsk[] {
    return this.#asking.take()
  }

  answer(ask: number, answer: TxnAnswer): void {
    this.#asking.answer(ask, answer)
  }

  /** It is still at work, so long after its start by the clock of the oracle. */
  keepAlive(sinceStartMs: number): void {
    if (!this.#locking.primaryLocked || this.#ended) return
    const { namespace, key: primary } = this.#primary
    const ttlMs = sinceStartMs + this.ttlMs
    const command = { op: 'txn-alive', primary, start: this.#start, ttlMs } as const
    this.#asking.command(namespace, [primary], command, () => {})
  }

  #drawCommit(tries: number): void {
    if (tries >= COMMIT_TRIES_MAX) {
      this.#abort(aborted('failed', this.#primary.key, 'readers always came before it', true))
      return
    }
    this.#asking.ask({ type: 'stamp' }, (answer) => {
      if (answer.type !== 'stamp') this.#abort(unanswered(answer))
      else if (answer.stamp < this.#locking.minCommit) this.#drawCommit(tries + 1)
      else this.#commitPrimary({ commit: answer.stamp, tries, lost: false })
    })
  }

  /** From the moment this is sent, only its answer tells. */
  #commitPrimary(sending: Sending): void {
    const { commit } = sending
    const batch = must(
      this.#locked.find((it) => holds(it, this.#primary)),
      'the primary is locked',
    )
    const keys = keysFrom(batch, this.#primary.key)
    const command = { op: 'commit', start: this.#start, commit, keys } as const
    this.#asking.command(batch.namespace, keys, command, (answer) => {
      if (answer.type === 'result') this.#answered(batch, answer.result, sending)
      else if (answer.type === 'moved') {
        this.#primaryTorn(batch, { ...sending, lost: sending.lost || answer.lost })
      } else this.#unsaid(answer, sending)
    })
  }

  #answered(batch: Batch, result: RegionResult, { commit, tries }: Sending): void {
    if (result.op === 'committed') {
      const rest = this.#locked.filter((it) => it !== batch)
      if (!rest.some((it) => this.#isForeign(it))) this.#end({ type: 'committed', at: commit })
      for (const each of rest) this.#commitRest(each, commit)
    } else if (result.op !== 'conflict') {
      this.#end({ type: 'undetermined' })
    } else if (result.reason === 'commit-too-low') {
      this.#drawCommit(tries + 1)
    } else {
      this.#abort(conflicting(result))
    }
  }

  /** Its region was split. An earlier arrival of the commit may have come before that. */
  #primaryTorn(batch: Batch, sending: Sending): void {
    this.#asking.group(
      batch.mutations,
      (parts) => {
        this.#locked = [...this.#locked.filter((it) => it !== batch), ...parts]
        this.#commitPrimary(sending)
      },
      (answer) => this.#unsaid(answer, sending),
    )
  }

  /** Certainly not done this time; that says nothing of an earlier one. */
  #unsaid(answer: TxnAnswer, { lost }: Sending): void {
    if (answer.type === 'failed' && !lost) this.#abort(unanswered(answer))
    else this.#end({ type: 'undetermined' })
  }

  /**
   * A reader that meets a remaining lock finds its primary committed. But the primary's namespace can be dropped, so the
   * commit is acknowledged only once the keys of other namespaces no longer depend on it.
   */
  #commitRest(batch: Batch, commit: Timestamp): void {
    const { namespace, keys, mutations } = batch
    const command = { op: 'commit', start: this.#start, commit, keys } as const
    if (this.#isForeign(batch)) this.#awaited++
    const finish = (ok: boolean): void => {
      if (!this.#isForeign(batch)) return
      if (!ok) this.#end({ type: 'undetermined' })
      else if (--this.#awaited === 0) this.#end({ type: 'committed', at: commit })
    }
    const again = (parts: readonly Batch[]): void => {
      for (const part of parts) this.#commitRest(part, commit)
      finish(true)
    }
    this.#asking.command(namespace, keys, command, (answer) => {
      if (answer.type === 'moved') this.#asking.group(mutations, again, () => finish(false))
      else finish(answer.type === 'result' && answer.result.op === 'committed')
    })
  }

  #isForeign({ namespace }: Batch): boolean {
    return namespace !== this.#primary.namespace
  }

  /** Sure once what may be locked is taken back; or where nothing can have committed it in one phase. */
  #abort(why: Aborted): void {
    const { held, maybeCommitted } = this.#locking
    takeBack(this.#start, held, this.#asking, ({ committed, rolledBack }) => {
      if (committed !== undefined) this.#end({ type: 'committed', at: committed })
      else if (rolledBack || !maybeCommitted) this.#end(why)
      else this.#end({ type: 'undetermined' })
    })
  }

  #end(outcome: TxnOutcome): void {
    if (this.#ended) return
    this.#ended = true
    this.#asking.end(outcome)
  }
}
