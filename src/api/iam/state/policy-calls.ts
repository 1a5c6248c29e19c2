/**
 * The policy on one thread: the book that a follower keeps current, decisions by it, and changes of it. What a change is
 * checked against is the very state that it is written over, so no two changes break together what neither breaks alone.
 */

import { bad, type Done, good, type Problem } from '../../../core/iam/outcome.ts'
import { PolicyBook } from '../../../core/iam/policy/book.ts'
import { type ChangeOutcome, change, type Operation } from '../../../core/iam/policy/change.ts'
import type { Draft } from '../../../core/iam/policy/draft.ts'
import type { Snapshot } from '../../../core/iam/snapshot.ts'
import type { Permission, PrincipalRef } from '../../../core/iam/types.ts'
import type { Outside } from '../../../runtime/outside.ts'
import { namedIn, recordBytes, recordIn, recordKey } from '../../../wire/iam/records.ts'
import { type AdminNote, HEAD_KEY, headIn } from '../../../wire/iam-ledger.ts'
import { Follower } from './follower.ts'
import { Ledger, type LedgerOptions } from './ledger.ts'

export interface PolicyOptions extends LedgerOptions {
  /** A policy that was confirmed longer ago decides nothing. */
  readonly maxStalenessMs: number
}

export interface PolicyChange {
  readonly operations: readonly Operation[]
  readonly note: AdminNote
  /** Whoever must hold what he gives; undefined: nobody is asked. */
  readonly by: By | undefined
}

export interface By {
  readonly principal: PrincipalRef
  readonly ceiling: readonly Permission[] | undefined
  readonly sourceIp?: string | undefined
}

export interface PolicyChanged {
  readonly draft: Draft
  readonly revision: number
}

/** So often a change waits for what others changed meanwhile. */
const TRIES = 20

export class PolicyCalls {
  #book = new PolicyBook()
  /** While all records come anew; the one before counts until the last has come: nobody is judged by a part. */
  #coming: PolicyBook | undefined
  readonly follower: Follower
  readonly ledger: Ledger
  readonly #outside: Outside
  readonly #maxStalenessMs: number

  constructor(outside: Outside, options: PolicyOptions) {
    this.#outside = outside
    this.#maxStalenessMs = options.maxStalenessMs
    this.ledger = new Ledger(outside, options)
    this.follower = new Follower(outside, options)
    this.follower.listen({
      cleared: () => {
        this.#coming = new PolicyBook()
      },
      reached: (revision) => {
        this.#book = this.#coming ?? this.#book
        this.#coming = undefined
        this.#book.reached(revision)
      },
      row: (key, value, revision) => {
        const named = namedIn(key)
        if (named === undefined) return
        const book = this.#coming ?? this.#book
        const record = value && recordIn(key, value)
        if (record === undefined) book.remove(named.of, named.id, revision)
        else book.put(record, revision)
      },
    })
  }

  get book(): PolicyBook {
    return this.#book
  }

  /** Undefined: it is not known, or was not confirmed for too long. */
  get snapshot(): Snapshot | undefined {
    this.follower.follow()
    return this.ageMs <= this.#maxStalenessMs ? this.book.snapshot : undefined
  }

  get ageMs(): number {
    return this.#outside.nowMs() - this.follower.confirmedMs
  }

  /** The policy at this revision or later. */
  atLeast(revision: number, done: Done<Snapshot>): void {
    const { snapshot } = this
    if (snapshot !== undefined && snapshot.revision >= revision) done(good(snapshot))
    else {
      this.newest((newest) => {
        const behind = newest.ok && newest.value.revision < revision
        done(behind ? bad('invalid', `there is no revision ${revision} yet`) : newest)
      })
    }
  }

  /** The policy with every change that was answered before this call. */
  newest(done: Done<Snapshot>): void {
    this.follower.refresh((isKnown) =>
      done(isKnown ? good(this.book.snapshot) : { ok: false, problem: UNKNOWN }),
    )
  }

  /** What would come of it, as of now. */
  try(operations: readonly Operation[], by: By | undefined, nowMs: number): ChangeOutcome {
    const giver = by && { ...by, snapshot: this.book.snapshot, nowMs }
    return change(this.book, operations, giver)
  }

  change(asked: PolicyChange, done: (outcome: PolicyOutcome) => void, tries = 0): void {
    this.follower.refresh((isKnown) => {
      if (isKnown) this.#write(asked, done, tries)
      else done({ ok: false, problem: UNKNOWN, operation: undefined })
    })
  }

  #write(asked: PolicyChange, done: (outcome: PolicyOutcome) => void, tries: number): void {
    let refusal: Extract<ChangeOutcome, { readonly ok: false }> | undefined
    this.ledger.change<Draft | 'behind'>(
      [],
      (found) => {
        if (headIn(found.get(HEAD_KEY)?.value).changes !== this.follower.changes) {
          return good({ rows: [], value: 'behind' })
        }
        const tried = this.try(asked.operations, asked.by, asked.note.atMs)
        if (!tried.ok) {
          refusal = tried
          return tried
        }
        const rows = tried.draft.changes.map(({ of, id, now }) => ({
          key: recordKey(of, id),
          value: now && recordBytes(now),
          ...(now && { told: JSON.stringify(now.record) }),
        }))
        return good({ rows, note: asked.note, value: tried.draft })
      },
      (changed) => {
        if (!changed.ok) done(refusal ?? { ...changed, operation: undefined })
        else if (changed.value.value !== 'behind') {
          const { value: draft, revision } = changed.value
          // Whoever goes on here is judged by what he changed.
          this.follower.refresh(() => done({ ok: true, draft, revision }))
        } else if (tries < TRIES) this.change(asked, done, tries + 1)
        else done({ ok: false, problem: BUSY, operation: undefined })
      },
    )
  }
}

export type PolicyOutcome =
  | ({ readonly ok: true } & PolicyChanged)
  | Extract<ChangeOutcome, { readonly ok: false }>

const UNKNOWN: Problem = {
  reason: 'unavailable',
  text: 'the policy cannot be read: a majority of the founding nodes must run',
}
const BUSY: Problem = {
  reason: 'conflict',
  text: 'others change the policy all the time: try again',
}
