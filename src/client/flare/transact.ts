/** Runs a function as an optimistic transaction, with retries on conflict. */

import { type Aborted, TxnDefinition } from '../../wire/proto/flaredb/v1/flaredb.ts'
import type { CallOptions } from '../endpoints.ts'
import type { Calls } from './calls.ts'
import { Conflict } from './errors.ts'
import type { Namespace } from './namespace.ts'
import { Transaction } from './transaction.ts'

const { fullName: SERVICE, methods: METHODS } = TxnDefinition

export interface TransactOptions extends CallOptions {
  /** The maximum number of attempts. Default: 10. */
  readonly tries?: number
}

/** `version` is the commit timestamp, or the start timestamp of a read-only transaction. */
export interface TransactResult<T> {
  readonly value: T
  readonly version: bigint
}

const TRIES = 10
const BACKOFF_MS = 5
const MAX_BACKOFF_MS = 500

/**
 * `run` is called again after each conflict, so it must have no side effects outside the
 * transaction. If it throws, nothing is written. Throws `Conflict` after the last attempt, and
 * `Undetermined`, without retrying, if the commit response was lost.
 */
export async function transact<T>(
  calls: Calls,
  open: (name: string) => Namespace,
  run: (transaction: Transaction) => Promise<T>,
  { tries = TRIES, ...options }: TransactOptions = {},
): Promise<TransactResult<T>> {
  for (let attempt = 1; ; attempt++) {
    const { start } = await calls.read(SERVICE, METHODS.begin, {}, options)
    const transaction = new Transaction(start, open)
    const value = await run(transaction)
    const mutations = transaction.mutations()
    if (mutations.length === 0) return { value, version: start }
    const request = { start, mutations }
    const done = await calls.write(SERVICE, METHODS.commit, request, options)
    if (done.committed) return { value, version: done.version }
    const { reason, text, again } = done.aborted as Aborted
    if (!again || attempt >= tries) throw new Conflict(reason, text)
    // Jitter keeps the conflicting transactions from colliding again.
    const pauseMs = Math.min(MAX_BACKOFF_MS, BACKOFF_MS * 2 ** attempt) * Math.random()
    await new Promise((resolve) => setTimeout(resolve, pauseMs))
  }
}
