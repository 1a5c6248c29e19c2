/** The policy with promises, for the doors. */

import type { Done, Outcome } from '../../../core/iam/outcome.ts'
import type { PolicyBook } from '../../../core/iam/policy/book.ts'
import type { ChangeOutcome, Operation } from '../../../core/iam/policy/change.ts'
import type { Snapshot } from '../../../core/iam/snapshot.ts'
import type { Asked, ResourceRef } from '../../../core/iam/types.ts'
import type { Outside } from '../../../runtime/outside.ts'
import type { Follower } from './follower.ts'
import { LedgerFace } from './ledger-face.ts'
import {
  type By,
  PolicyCalls,
  type PolicyChange,
  type PolicyOptions,
  type PolicyOutcome,
} from './policy-calls.ts'

export class PolicyFace {
  readonly ledger: LedgerFace
  readonly #calls: PolicyCalls

  constructor(outside: Outside, options: PolicyOptions) {
    this.#calls = new PolicyCalls(outside, options)
    this.ledger = new LedgerFace(this.#calls.ledger)
  }

  /** Tells of every record that IAM follows, policy or not. */
  get follower(): Follower {
    return this.#calls.follower
  }

  get book(): PolicyBook {
    return this.#calls.book
  }

  /** Undefined: it is not known, or was not confirmed for too long. */
  get snapshot(): Snapshot | undefined {
    return this.#calls.snapshot
  }

  /** How long ago it was confirmed; infinite: it was never read. */
  get ageMs(): number {
    return this.#calls.ageMs
  }

  /** Where what the cluster keeps belongs, by what projects have. */
  located(resource: ResourceRef): Pick<Asked, 'resource' | 'parts'> {
    return this.#calls.book.tenancy.located(resource)
  }

  atLeast(revision: number): Promise<Outcome<Snapshot>> {
    return promise((done) => this.#calls.atLeast(revision, done))
  }

  newest(): Promise<Outcome<Snapshot>> {
    return promise((done) => this.#calls.newest(done))
  }

  try(operations: readonly Operation[], by: By | undefined, nowMs: number): ChangeOutcome {
    return this.#calls.try(operations, by, nowMs)
  }

  change(change: PolicyChange): Promise<PolicyOutcome> {
    return new Promise((resolve) => this.#calls.change(change, resolve))
  }
}

const promise = <T>(call: (done: Done<T>) => void): Promise<Outcome<T>> => new Promise(call)
