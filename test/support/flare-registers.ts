/**
 * A workload of single-writer registers that runs while a test injects faults. It checks that no
 * acknowledged write is lost and that no read is stale.
 */

import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  connect,
  type FlareClient,
  FlareError,
  textOf,
  Undetermined,
} from '../../src/client/flaredb/index.ts'

interface Register {
  readonly key: string
  /** The highest value sent. */
  sent: number
  /** The highest value acknowledged or read. */
  known: number
  /**
   * The last write is undetermined and could overwrite a later one, so the register is not written
   * again.
   */
  undetermined: boolean
}

export interface RegistersOptions {
  readonly endpoints: readonly string[]
  readonly token?: string
  /** The register keys, which should be spread over the key space. */
  readonly keys: readonly string[]
  readonly writers: number
  readonly readers: number
}

const CALL_TIMEOUT_MS = 10_000
/** Pause between one client's calls, to leave CPU for the nodes. */
const THINK_TIME_MS = 5

export class Registers {
  acknowledged = 0
  reads = 0
  undetermined = 0
  /** Calls that failed or timed out. */
  readonly failures: string[] = []
  readonly #registers: readonly Register[]
  readonly #token: string | undefined
  readonly #clients: FlareClient[] = []
  readonly #work: Promise<void>[] = []
  #running = true
  #longestMs = 0
  #violation: unknown

  constructor({ endpoints, token, keys, writers, readers }: RegistersOptions) {
    this.#token = token
    this.#registers = keys.map((key) => ({ key, sent: 0, known: 0, undetermined: false }))
    for (let i = 0; i < writers; i++)
      this.#startClient(endpoints, i, (db) => this.#write(db, i, writers))
    for (let i = 0; i < readers; i++) this.#startClient(endpoints, i, (db) => this.#read(db))
  }

  /** Waits for `count` more writes and `count` more reads. */
  async waitForCalls(count: number, timeoutMs = 30_000): Promise<void> {
    const [writes, reads] = [this.acknowledged + count, this.reads + count]
    const deadline = performance.now() + timeoutMs
    while (this.acknowledged < writes || this.reads < reads) {
      if (this.#violation !== undefined) throw this.#violation
      const recentFailures = this.failures.slice(-3).join('; ')
      assert.ok(
        performance.now() < deadline,
        `fewer than ${count} calls completed in ${timeoutMs} ms; ${recentFailures}`,
      )
      await sleep(10)
    }
  }

  /** Returns the maximum call latency since the previous call of this method. */
  takeLongestMs(): number {
    const longestMs = Math.round(this.#longestMs)
    this.#longestMs = 0
    return longestMs
  }

  /** Stops the clients and verifies every register through `endpoint`. Throws on any violation. */
  async stop(endpoint: string): Promise<void> {
    this.#running = false
    await Promise.all(this.#work)
    for (const client of this.#clients) client.close()
    if (this.#violation !== undefined) throw this.#violation
    const last = connect({ endpoints: [endpoint], token: this.#token, timeoutMs: 30_000 })
    for (const register of this.#registers) await this.#verify(last, register)
    last.close()
  }

  #startClient(
    endpoints: readonly string[],
    index: number,
    step: (db: FlareClient) => Promise<void>,
  ): void {
    // Each client starts with a different node.
    const order = endpoints.map((_, i) => endpoints[(i + index) % endpoints.length] as string)
    const client = connect({ endpoints: order, token: this.#token, timeoutMs: CALL_TIMEOUT_MS })
    this.#clients.push(client)
    this.#work.push(this.#runClient(client, step))
  }

  async #runClient(client: FlareClient, step: (db: FlareClient) => Promise<void>): Promise<void> {
    while (this.#running) {
      const startMs = performance.now()
      try {
        await step(client)
      } catch (error) {
        if (!(error instanceof FlareError)) {
          this.#violation ??= error
          return
        }
        this.failures.push(`${error.reason}: ${error.message}`)
      }
      this.#longestMs = Math.max(this.#longestMs, performance.now() - startMs)
      await sleep(THINK_TIME_MS)
    }
  }

  async #write(db: FlareClient, writer: number, writers: number): Promise<void> {
    const own = this.#registers.filter(
      ({ undetermined }, i) => i % writers === writer && !undetermined,
    )
    assert.ok(own.length > 0, 'all registers of this writer have an undetermined write')
    const register = own[Math.floor(Math.random() * own.length)] as Register
    const number = ++register.sent
    try {
      await db.namespace().put(register.key, `${number}`)
    } catch (error) {
      if (!(error instanceof Undetermined)) throw error
      register.undetermined = true
      this.undetermined++
      return
    }
    register.known = Math.max(register.known, number)
    this.acknowledged++
  }

  async #read(db: FlareClient): Promise<void> {
    const index = Math.floor(Math.random() * this.#registers.length)
    await this.#verify(db, this.#registers[index] as Register)
    this.reads++
  }

  async #verify(db: FlareClient, register: Register): Promise<void> {
    const { key, known } = register
    const row = await db.namespace().get(key)
    const found = row === undefined ? 0 : Number(textOf(row.value))
    assert.ok(found >= known, `stale read of ${key}: got ${found} after ${known}`)
    assert.ok(found <= register.sent, `${key} is ${found}, which was never written`)
    register.known = Math.max(register.known, found)
  }
}
