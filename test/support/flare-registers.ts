/**
 * Clients that write registers, one writer to each, and read all of them, while a test does things to the cluster.
 * Every answer is checked: nothing acknowledged is ever lost, no read is older than what was known when it began.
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
  /** The highest number that was sent. */
  sent: number
  /** The highest that is known to be there, or to have been: acknowledged, or read. */
  known: number
  /** Its last write was never answered and may still arrive: another one could be undone by it. */
  open: boolean
}

export interface RegistersOptions {
  readonly endpoints: readonly string[]
  /** Their names; they should lie all over the keys. */
  readonly keys: readonly string[]
  readonly writers: number
  readonly readers: number
}

const CALL_MS = 10_000
/** Between the calls of one client: the machine has other things to do, too. */
const REST_MS = 5

export class Registers {
  acknowledged = 0
  reads = 0
  open = 0
  /** Calls that nobody who could do them answered in time. */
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

  /** Resolves once so many more writes are acknowledged, and reads answered, than now. */
  async more(count: number, timeoutMs = 30_000): Promise<void> {
    const [writes, reads] = [this.acknowledged + count, this.reads + count]
    const deadline = performance.now() + timeoutMs
    while (this.acknowledged < writes || this.reads < reads) {
      if (this.#fault !== undefined) throw this.#fault
      const told = this.failures.slice(-3).join('; ')
      assert.ok(performance.now() < deadline, `no ${count} calls in ${timeoutMs} ms; ${told}`)
      await sleep(10)
    }
  }

  /** Milliseconds that the slowest call took since this was last asked. */
  takeLongestMs(): number {
    const longestMs = Math.round(this.#longestMs)
    this.#longestMs = 0
    return longestMs
  }

  /** Begins nothing more; every register is read once more, through this endpoint. Throws what was found. */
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
    // Each enters through another node first.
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
    assert.ok(own.length > 0, 'the last of its writes are all undetermined')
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
    assert.ok(found >= known, `${key} was ${known} before, and is read as ${found}`)
    assert.ok(found <= register.sent, `${key} is ${found}, which nobody wrote`)
    register.known = Math.max(register.known, found)
  }
}
