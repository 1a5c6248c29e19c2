/**
 * Checks that conflicting transactions make progress on a healed cluster. Clients on random nodes
 * append to the same few lists without a pause: to one hot key, to pairs that form a cycle, and to
 * all keys in opposite orders. Every transaction must commit within a few attempts.
 */

import type { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import { physicalMs } from '../../../src/core/flaredb/region/timestamps.ts'
import type { Timestamp } from '../../../src/core/flaredb/region/types.ts'
import { bytesOf } from '../../chainfire/workload/requests.ts'
import type { Violation } from '../../engine/report.ts'
import type { Scheduler } from '../../engine/world/scheduler.ts'
import { toObservedRow } from './client-context.ts'
import type { FlareCall, TxnCall } from './history.ts'
import { appendTo, keysOf, mutationsOf, newTxnCall } from './transactions.ts'

const TXNS_PER_CLIENT = 3
/** Two suffice, unless a split, merge or leader transfer discards a reservation. */
const MAX_ATTEMPTS = 5
const TIMEOUT_US = 60_000_000
const HOLD_MS = 5000

interface Contender {
  readonly name: string
  readonly router: FlareRouter
  readonly keys: readonly string[]
  committed: number
  /** Why each attempt of the current transaction was aborted. */
  aborts: string[]
  firstStartTs: Timestamp | undefined
  /** Whether the oracle's time has stood still since the transaction's first attempt. */
  isTimeFrozen: boolean
}

export class ContentionChecker {
  readonly deadlineUs: number
  readonly #scheduler: Scheduler
  readonly #calls: FlareCall[]
  readonly #hasClusterTime: boolean
  readonly #contenders: Contender[] = []

  /** Appends its transactions to `calls`, so that the other checkers see them. */
  constructor(
    scheduler: Scheduler,
    calls: FlareCall[],
    { lists, hasClusterTime }: { lists: readonly string[]; hasClusterTime: boolean },
    connect: () => FlareRouter | undefined,
  ) {
    this.#scheduler = scheduler
    this.#calls = calls
    this.#hasClusterTime = hasClusterTime
    this.deadlineUs = scheduler.nowUs + TIMEOUT_US
    const cycle = lists.map((key, i) => [
      ...new Set([key, lists[(i + 1) % lists.length] as string]),
    ])
    const hot = lists.slice(-1)
    for (const [index, keys] of [hot, hot, ...cycle, lists, lists.toReversed()].entries()) {
      const router = connect()
      if (router === undefined) continue
      const state = { committed: 0, aborts: [], firstStartTs: undefined, isTimeFrozen: false }
      this.#contenders.push({ name: `contender${index}`, router, keys, ...state })
    }
    for (const contender of this.#contenders) this.#begin(contender)
  }

  get done(): boolean {
    return this.#contenders.every(hasStopped)
  }

  /**
   * Reports the clients that have not committed all their transactions. In a run without cluster time, a client is
   * excused if the oracle's time stood still. The oracle can then wait minutes for its node's clock, and the locks of
   * dead clients do not expire meanwhile. A real cluster always has cluster time.
   */
  violations(): Violation[] {
    return this.#contenders
      .filter(({ committed }) => committed < TXNS_PER_CLIENT)
      .filter(({ isTimeFrozen }) => this.#hasClusterTime || !isTimeFrozen)
      .map(({ name, keys, aborts }) => ({
        invariant: 'liveness',
        message: `${name} could not commit ${keys.join(' ')}: ${aborts.length} attempts were aborted: ${[...new Set(aborts)].join('; ')}`,
        atUs: this.#scheduler.nowUs,
      }))
  }

  #begin(contender: Contender): void {
    if (hasStopped(contender)) return
    const { name, router, keys, firstStartTs } = contender
    const invokeUs = this.#scheduler.nowUs
    const call = newTxnCall('append', { client: name, node: '', invokeUs, returnUs: undefined })
    const run = (startTs: Timestamp | undefined): void => {
      if (startTs === undefined) this.#begin(contender)
      else this.#attempt(contender, call, startTs)
    }
    if (firstStartTs === undefined) {
      router.getTimestamps(1, (result) => run(result.ok ? result.value.first : undefined))
    } else {
      router.beginRetry(firstStartTs, keysOf(keys), HOLD_MS, (result) =>
        run(result.ok ? result.value : undefined),
      )
    }
  }

  #attempt(contender: Contender, call: TxnCall, startTs: Timestamp): void {
    const { name, router, keys, firstStartTs } = contender
    contender.isTimeFrozen =
      firstStartTs !== undefined && physicalMs(firstStartTs) === physicalMs(startTs)
    router.get('', keys.map(bytesOf), startTs, (found) => {
      if (!found.ok) {
        this.#begin(contender)
        return
      }
      const id = this.#calls.push(call)
      call.startTs = startTs
      call.reads.push(...found.value.map(toObservedRow))
      call.readKeys.push(...keys)
      for (const key of keys) appendTo(call, key, `${name}.${id}.${key}`)
      router.commitRetry(firstStartTs, startTs, mutationsOf(call), (result) => {
        call.returnUs = this.#scheduler.nowUs
        call.outcome = result.ok ? result.value : result.problem
        if (result.ok && result.value.type === 'committed') {
          contender.committed += 1
          contender.aborts = []
          contender.firstStartTs = undefined
        } else {
          if (result.ok && result.value.type === 'aborted')
            contender.aborts.push(result.value.message)
          contender.firstStartTs ??= startTs
        }
        this.#begin(contender)
      })
    })
  }
}

const hasStopped = ({ committed, aborts }: Contender): boolean =>
  committed >= TXNS_PER_CLIENT || aborts.length >= MAX_ATTEMPTS
