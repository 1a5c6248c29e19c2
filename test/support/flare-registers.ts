/**
 * Reads and writes FlareDB keys while a test injects faults. The history is checked as in
 * `plasma sim run --real`.
 */

import { randomInt } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Outcome } from '../../sim/clients/history.ts'
import { Clock, History } from '../../sim/real/history.ts'
import { flareRegisters } from '../../sim/real/registers.ts'
import { connect, type FlareClient } from '../../src/client/flaredb/index.ts'
import { until } from './cluster.ts'
import { assertCorrect } from './load.ts'
import { IS_FULL_TIER } from './tier.ts'

export interface RegistersOptions {
  readonly endpoints: readonly string[]
  readonly token?: string
  /** They must not exist yet, and should be spread over the key space. */
  readonly keys: readonly string[]
  readonly writers: number
  readonly readers: number
}

const CALL_TIMEOUT_MS = 10_000
/** Pause between one client's calls, to leave CPU for the nodes. */
const THINK_TIME_MS = IS_FULL_TIER ? 5 : 20

export class Registers {
  acknowledged = 0
  reads = 0
  /** Calls that failed or timed out, except undetermined writes. */
  readonly failures: string[] = []
  readonly #options: RegistersOptions
  readonly #history = new History(new Clock())
  readonly #work: Promise<unknown>
  #running = true
  #values = 0
  #longestUs = 0

  constructor(options: RegistersOptions) {
    this.#options = options
    const length = options.writers + options.readers
    this.#work = Promise.all(Array.from({ length }, (_, i) => this.#runClient(i)))
  }

  get undetermined(): number {
    return this.#history.indeterminate
  }

  /** Waits for `count` more writes and `count` more reads. */
  async waitForCalls(count: number, timeoutMs = 30_000): Promise<void> {
    const [writes, reads] = [this.acknowledged + count, this.reads + count]
    await until(
      timeoutMs,
      () => `fewer than ${count} calls completed; ${this.failures.slice(-3).join('; ')}`,
      () => this.acknowledged >= writes && this.reads >= reads,
    )
  }

  /** Returns the maximum call latency since the previous call of this method. */
  takeLongestMs(): number {
    const longestMs = Math.round(this.#longestUs / 1000)
    this.#longestUs = 0
    return longestMs
  }

  /** Stops the clients, reads every key through `endpoint`, and checks the history. */
  async stop(endpoint: string): Promise<void> {
    this.#running = false
    await this.#work
    const db = connect({ endpoints: [endpoint], token: this.#options.token, timeoutMs: 30_000 })
    try {
      for (const key of this.#options.keys) {
        const outcome = await this.#read(db, endpoint, key)
        if (!outcome.ok) throw outcome.error
      }
    } finally {
      db.close()
    }
    assertCorrect(this.#history)
  }

  async #runClient(index: number): Promise<void> {
    const { endpoints, token, keys, writers } = this.#options
    // Each client starts with a different node.
    const order = endpoints.map((_, i) => endpoints[(i + index) % endpoints.length] as string)
    const db = connect({ endpoints: order, token, timeoutMs: CALL_TIMEOUT_MS })
    const name = `c${index + 1}`
    for (; this.#running; await sleep(THINK_TIME_MS)) {
      const key = keys[randomInt(keys.length)] as string
      const outcome = await (index < writers ? this.#put(db, name, key) : this.#read(db, name, key))
      if (!outcome.ok && !outcome.indeterminate) this.failures.push(outcome.error.message)
      this.#longestUs = Math.max(this.#longestUs, outcome.endUs - outcome.invokeUs)
    }
    db.close()
  }

  async #put(db: FlareClient, caller: string, key: string): Promise<Outcome<unknown>> {
    const value = `v${++this.#values}`
    const outcome = await this.#history.call(true, () => flareRegisters(db).put(key, value))
    this.#history.addPut(caller, key, value, outcome)
    if (outcome.ok) this.acknowledged++
    return outcome
  }

  async #read(db: FlareClient, caller: string, key: string): Promise<Outcome<unknown>> {
    const outcome = await this.#history.call(false, () => flareRegisters(db).get(key))
    this.#history.addRead(caller, key, outcome)
    if (outcome.ok) this.reads++
    return outcome
  }
}
