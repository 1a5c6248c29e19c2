/** A client's transactions: bank transfers and list appends. Most are retried after an abort. */

import type { NamedMutation } from '../../../src/api/flaredb/router/async-router.ts'
import { type Outcome, success } from '../../../src/api/flaredb/router/outcome.ts'
import type { NamedKey } from '../../../src/api/flaredb/router/router.ts'
import { type Timestamp, timestamp } from '../../../src/core/flaredb/region/types.ts'
import { bytesOf } from '../../chainfire/workload/requests.ts'
import { keyText } from '../../engine/checkers/timeline.ts'
import { type ClientHandle, type Connection, toObservedRow } from './client-context.ts'
import type { TxnCall } from './history.ts'
import { balanceIn, balanceValue, elementsIn } from './keys.ts'

const MAX_TXN_US = 6_000_000
const HOLD_MS = 1000

/** A transaction across its attempts. */
interface Plan {
  readonly workload: TxnCall['workload']
  readonly keys: readonly string[]
  /** Adds writes to a call that has its reads. */
  readonly decide: (call: TxnCall) => void
  /** Set after an abort. */
  readonly retry?: { readonly firstStartTs: Timestamp; readonly keys: readonly NamedKey[] }
}

export class Transactions {
  readonly #client: ClientHandle
  #aborted: Plan | undefined

  constructor(client: ClientHandle) {
    this.#client = client
  }

  /** Starts another attempt if the last transaction was aborted. Returns whether it did. */
  retry(connection: Connection): boolean {
    const plan = this.#aborted
    this.#aborted = undefined
    if (plan !== undefined) this.#transact(connection, plan)
    return plan !== undefined
  }

  transfer(connection: Connection): void {
    const { accounts } = this.#client.context.keys
    const from = this.#client.random.pick(accounts)
    const to = this.#client.random.pick(accounts.filter((each) => each !== from))
    const amount = this.#client.random.between(1, 10)
    const decide = (call: TxnCall): void => {
      const writer = this.#client.uniqueValue()
      const change = (key: string, delta: number): void => {
        const row = call.reads.find((each) => each.key === key)
        if (row === undefined) return
        call.writes.push({ key, value: balanceValue(balanceIn(row.value) + delta, writer) })
      }
      change(from, -amount)
      change(to, amount)
    }
    this.#transact(connection, { workload: 'transfer', keys: [from, to], decide })
  }

  append(connection: Connection): void {
    const { lists } = this.#client.context.keys
    const touched = this.#client.random.subset(lists).slice(0, 3)
    const { random } = this.#client
    // Each attempt chooses again, so a retry may write keys that it has not reserved.
    const decide = (call: TxnCall): void => {
      const appended = random.below(4) === 0 ? [] : random.subset(touched)
      for (const key of appended) appendTo(call, key, this.#client.uniqueValue())
    }
    this.#transact(connection, { workload: 'append', keys: touched, decide })
  }

  /** Reads the keys at the start timestamp, decides on the writes, and commits. */
  #transact(connection: Connection, plan: Plan): void {
    const { router } = connection
    const { keys, retry } = plan
    const call = newTxnCall(plan.workload, this.#client.newCall())
    this.#client.begin(call)
    const read = (start: Outcome<Timestamp>): void => {
      if (this.#client.pending !== call) return
      if (!start.ok) {
        this.#abort(call, start)
        return
      }
      call.startTs = start.value
      router.get('', keys.map(bytesOf), start.value, (found) => {
        if (this.#client.pending !== call) return
        if (!found.ok) {
          this.#abort(call, found)
          return
        }
        call.reads.push(...found.value.map(toObservedRow))
        call.readKeys.push(...keys)
        plan.decide(call)
        this.#commit(connection, call, plan)
        if (retry === undefined) return
        const unused = retry.keys.filter(
          ({ key }) => !call.writes.some((write) => write.key === keyText(key)),
        )
        if (unused.length > 0) router.release(retry.firstStartTs, unused, () => {})
      })
    }
    if (retry !== undefined) router.beginRetry(retry.firstStartTs, retry.keys, HOLD_MS, read)
    else router.getTimestamps(1, (range) => read(range.ok ? success(range.value.first) : range))
  }

  #commit(connection: Connection, call: TxnCall, plan: Plan): void {
    const timedOut = this.#client.context.scheduler.nowUs - call.invokeUs > MAX_TXN_US
    if (call.writes.length === 0 || timedOut) {
      call.outcome =
        call.writes.length === 0 ? { type: 'committed', commitTs: call.startTs } : ABORTED
      this.#client.end()
      return
    }
    const mutations = mutationsOf(call)
    const startTs = timestamp(call.startTs)
    const firstStartTs = plan.retry?.firstStartTs
    call.commitUs = this.#client.context.scheduler.nowUs
    connection.router.commitRetry(firstStartTs, startTs, mutations, (result) => {
      if (this.#client.pending !== call) return
      if (!result.ok) call.outcome = result.problem
      else if (result.value.type === 'committed') this.#onCommitted(call, result.value)
      else {
        call.outcome = ABORTED
        const retry = { firstStartTs: firstStartTs ?? startTs, keys: mutations }
        if (this.#client.random.below(4) > 0) this.#aborted = { ...plan, retry }
      }
      this.#client.onResponse(result)
    })
  }

  /** Half of the commits are followed by an immediate read of their keys. */
  #onCommitted(call: TxnCall, outcome: TxnCall['outcome']): void {
    call.outcome = outcome
    if (this.#client.random.below(2) > 0) this.#client.readNext(call.writes.map(({ key }) => key))
  }

  /** Aborts a transaction that failed before it wrote anything. */
  #abort(call: TxnCall, result: Outcome<unknown>): void {
    call.outcome = ABORTED
    this.#client.onResponse(result)
  }
}

const ABORTED = { type: 'aborted' } as const

export const newTxnCall = (
  workload: TxnCall['workload'],
  base: ReturnType<ClientHandle['newCall']>,
): TxnCall => ({
  type: 'txn',
  workload,
  startTs: 0n,
  reads: [],
  readKeys: [],
  writes: [],
  appends: [],
  outcome: undefined,
  ...base,
})

export function appendTo(call: TxnCall, key: string, element: string): void {
  const row = call.reads.find((each) => each.key === key)
  call.appends.push({ key, element })
  call.writes.push({ key, value: [...elementsIn(row?.value), element].join() })
}

export const keysOf = (keys: readonly string[]): NamedKey[] =>
  keys.map((key) => ({ namespace: '', key: bytesOf(key) }))

export const mutationsOf = ({ writes }: TxnCall): NamedMutation[] =>
  writes.map(({ key, value }) => ({
    namespace: '',
    key: bytesOf(key),
    action: 'put',
    value: bytesOf(value),
  }))
