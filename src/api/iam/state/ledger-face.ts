/** The ledger with promises, for the doors. */

import type { Done, Outcome } from '../../../core/iam/outcome.ts'
import type { Changed, Decide, Ledger, LedgerPage, LedgerRange, LedgerRows } from './ledger.ts'

export class LedgerFace {
  readonly #ledger: Ledger

  constructor(ledger: Ledger) {
    this.#ledger = ledger
  }

  read(keys: readonly string[]): Promise<Outcome<LedgerRows>> {
    return promise((done) => this.#ledger.read(keys, done))
  }

  page(range: LedgerRange): Promise<Outcome<LedgerPage>> {
    return promise((done) => this.#ledger.page(range, done))
  }

  change<T>(keys: readonly string[], decide: Decide<T>): Promise<Outcome<Changed<T>>> {
    return promise((done) => this.#ledger.change(keys, decide, done))
  }

  keep<T>(keys: readonly string[], decide: Decide<T>): Promise<Outcome<Changed<T>>> {
    return promise((done) => this.#ledger.keep(keys, decide, done))
  }
}

const promise = <T>(call: (done: Done<T>) => void): Promise<Outcome<T>> => new Promise(call)
