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
  open: boolean
}

export interface RegistersOptions {
  readonly endpoints: readonly string[]
  /** The register keys, which should be spread over the key space. */
  readonly keys: readonly string[]
  readonly writers: number
  readonly readers: number
}

const CALL_MS = 10_000
/** Pause between one client's calls, to leave CPU for the nodes. */
const REST_MS = 5

export class Registers {
  acknowledged = 0
  reads = 0
  open = 0
  /** Calls that failed or timed out. */
  readonly failures: string[] = []
  readonly #registers: readonly Register[]
  readonly #clients: FlareClient[] = []
  readonly #work: Promise<void>[] = []
  #running = true
  #longestMs = 0
  #fault: unknown

  constructor({ endpoints, keys, writers, readers }: RegistersOptions) {
    this.#registers = keys.map((key) => ({ key, sent: 0, known: 0, open: false }))
    for (let i = 0; i < writers; i++) this.#begin(endpoints, i, (db) => this.#write(db, i, writers))
    for (let i = 0; i < readers; i++) this.#begin(endpoints, i, (db) => this.#read(db))
  }

  /** Waits for `count` more writes and `count` more reads. */
  async more(count: number, timeoutMs = 30_000): Promise<void> {
    const [writes, reads] = [this.acknowledged + count, this.reads + count]
    const deadline = performance.now() + timeoutMs
    while (this.acknowledged < writes || this.reads < reads) {
      if (this.#fault !== undefined) throw this.#fault
      const told = this.failures.slice(-3).join('; ')
      assert.ok(performance.now() < deadline, `fewer than ${count} calls completed in ${timeoutMs} ms; ${told}`)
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
    if (this.#fault !== undefined) throw this.#fault
    const last = connect({ endpoints: [endpoint], timeoutMs: 30_000 })
    for (const register of this.#registers) await this.#look(last, register)
    last.close()
  }

  #begin(endpoints: readonly string[], at: number, step: (db: FlareClient) => Promise<void>): void {
    // Each client starts with a different node.
    const order = endpoints.map((_, i) => endpoints[(i + at) % endpoints.length] as string)
    const client = connect({ endpoints: order, timeoutMs: CALL_MS })
    this.#clients.push(client)
    this.#work.push(this.#go(client, step))
  }

  async #go(client: FlareClient, step: (db: FlareClient) => Promise<void>): Promise<void> {
    while (this.#running) {
      const began = performance.now()
      try {
        await step(client)
      } catch (error) {
        if (!(error instanceof FlareError)) {
          this.#fault ??= error
          return
        }
        this.failures.push(`${error.reason}: ${error.message}`)
      }
      this.#longestMs = Math.max(this.#longestMs, performance.now() - began)
      await sleep(REST_MS)
    }
  }

  async #write(db: FlareClient, writer: number, writers: number): Promise<void> {
    const own = this.#registers.filter(({ open }, i) => i % writers === writer && !open)
    assert.ok(own.length > 0, 'all registers of this writer have an undetermined write')
    const register = own[Math.floor(Math.random() * own.length)] as Register
    const number = ++register.sent
    try {
      await db.namespace().put(register.key, `${number}`)
    } catch (error) {
      if (!(error instanceof Undetermined)) throw error
      register.open = true
      this.open++
      return
    }
    register.known = Math.max(register.known, number)
    this.acknowledged++
  }

  async #read(db: FlareClient): Promise<void> {
    const at = Math.floor(Math.random() * this.#registers.length)
    await this.#look(db, this.#registers[at] as Register)
    this.reads++
  }

  async #look(db: FlareClient, register: Register): Promise<void> {
    const { key, known } = register
    const row = await db.namespace().get(key)
    const found = row === undefined ? 0 : Number(textOf(row.value))
    assert.ok(found >= known, `stale read of ${key}: got ${found} after ${known}`)
    assert.ok(found <= register.sent, `${key} is ${found}, which was never written`)
    register.known = Math.max(register.known, found)
  }
}
