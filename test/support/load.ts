/**
 * A workload that writes numbered keys at a fixed rate, round-robin over the nodes, and records
 * acknowledged writes.
 */

import assert from 'node:assert/strict'
import { connect, type PlasmaClient } from '../../src/client/connect.ts'

export interface Acknowledged {
  readonly number: number
  readonly endpoint: string
  readonly startedMs: number
  readonly endedMs: number
  readonly revision: number
}

export interface LoadOptions {
  readonly endpoints: readonly string[]
  readonly token?: string
  readonly perSecond: number
  readonly prefix?: string
  readonly valueBytes?: number
  /** Number of distinct keys to cycle through. By default each key is written once. */
  readonly keys?: number
}

const PUT_TIMEOUT_MS = 5000
const PAGE = 2000
/** Maximum puts in flight, high enough that puts stuck on a dead node do not starve the others. */
const MAX_IN_FLIGHT = 3000

export class Load {
  readonly acknowledged: Acknowledged[] = []
  readonly failures: string[] = []
  readonly #options: LoadOptions
  readonly #clients: readonly { readonly endpoint: string; readonly client: PlasmaClient }[]
  readonly #inFlight = new Set<Promise<void>>()
  readonly #timer: NodeJS.Timeout
  readonly #startMs = performance.now()
  #listeners: (() => void)[] = []
  #number = 0

  constructor(options: LoadOptions) {
    this.#options = options
    this.#clients = options.endpoints.map((endpoint) => ({
      endpoint,
      client: connect({ endpoints: [endpoint], token: options.token, timeoutMs: PUT_TIMEOUT_MS }),
    }))
    this.#timer = setInterval(() => this.#startDueWrites(), 5)
  }

  /** Waits for `count` more acknowledged writes. */
  async waitForWrites(count: number, timeoutMs = 30_000): Promise<void> {
    const goal = this.acknowledged.length + count
    const deadline = performance.now() + timeoutMs
    while (this.acknowledged.length < goal) {
      const last = this.failures.slice(-3).join('; ')
      assert.ok(
        performance.now() < deadline,
        `fewer than ${count} writes completed in ${timeoutMs} ms; ${last}`,
      )
      await this.#nextAcknowledgement(deadline - performance.now())
    }
  }

  /** Stops writing and waits for the puts in flight. */
  async stop(): Promise<void> {
    clearInterval(this.#timer)
    await Promise.all(this.#inFlight)
    for (const { client } of this.#clients) client.close()
  }

  /**
   * Waits for the first acknowledged write started after `momentMs`, and returns the milliseconds
   * from then until it completed.
   */
  async pauseAfter(momentMs: number): Promise<number> {
    for (;;) {
      const write = this.acknowledged.find(({ startedMs }) => startedMs >= momentMs)
      if (write !== undefined) return Math.round(write.endedMs - momentMs)
      await this.waitForWrites(1)
    }
  }

  /** Asserts that each of these nodes has every acknowledged write at its acknowledged revision. */
  async verifyAt(...endpoints: readonly string[]): Promise<void> {
    for (const endpoint of endpoints) {
      const client = connect({ endpoints: [endpoint], token: this.#options.token })
      await this.#verify(client)
      client.close()
    }
  }

  async #verify(client: PlasmaClient): Promise<void> {
    const { prefix = 'load/' } = this.#options
    const found = new Map<string, number>()
    for (let from = prefix; ; ) {
      const page = await client.kv.get(from, { rangeEnd: `${prefix}~`, limit: PAGE })
      for (const { key, value, modRevision } of page.kvs) {
        const name = Buffer.from(key).toString()
        assert.ok(Buffer.from(value).toString().startsWith(name), `${name} holds its own value`)
        found.set(name, modRevision)
      }
      const last = page.kvs.at(-1)
      if (!page.more || last === undefined) break
      from = `${Buffer.from(last.key).toString()}\0`
    }
    this.#verifyPresence(found)
    this.#verifyOrder()
  }

  #verifyPresence(found: ReadonlyMap<string, number>): void {
    const expected = new Map<string, number>()
    for (const { number, revision } of this.acknowledged) {
      const key = this.#key(number)
      expected.set(key, Math.max(expected.get(key) ?? 0, revision))
    }
    const once = this.#options.keys === undefined
    const lost = [...expected].filter(([key, revision]) =>
      once ? found.get(key) !== revision : (found.get(key) ?? 0) < revision,
    )
    const examples = lost
      .slice(0, 5)
      .map(([key, revision]) => `${key}@${revision}: ${found.get(key)}`)
    assert.equal(
      lost.length,
      0,
      `lost some of ${expected.size} acknowledged keys: ${examples.join(', ')}`,
    )
  }

  /** Asserts that revisions are unique and consistent with real-time order. */
  #verifyOrder(): void {
    const revisions = new Set(this.acknowledged.map(({ revision }) => revision))
    assert.equal(revisions.size, this.acknowledged.length, 'no two writes share a revision')
    const ended = [...this.acknowledged].sort((a, b) => a.endedMs - b.endedMs)
    const started = [...this.acknowledged].sort((a, b) => a.startedMs - b.startedMs)
    let index = 0
    let highest = 0
    for (const write of started) {
      for (let next = ended[index]; next && next.endedMs < write.startedMs; next = ended[++index]) {
        highest = Math.max(highest, next.revision)
      }
      assert.ok(write.revision > highest, `write ${write.number} got an older revision`)
    }
  }

  #startDueWrites(): void {
    const due = Math.floor(((performance.now() - this.#startMs) / 1000) * this.#options.perSecond)
    while (this.#number < due) {
      const number = this.#number++
      if (this.#inFlight.size >= MAX_IN_FLIGHT) continue
      const write = this.#write(number)
      this.#inFlight.add(write)
      void write.then(() => this.#inFlight.delete(write))
    }
  }

  async #write(number: number): Promise<void> {
    const { endpoint, client } = this.#clients[number % this.#clients.length] as never
    const startedMs = performance.now()
    const key = this.#key(number)
    try {
      const value = key.padEnd(this.#options.valueBytes ?? 0, '.')
      const { revision } = await (client as PlasmaClient).kv.put(key, value)
      this.acknowledged.push({ number, endpoint, startedMs, endedMs: performance.now(), revision })
      for (const listener of this.#listeners.splice(0)) listener()
    } catch (error) {
      this.failures.push(`${endpoint}: ${(error as Error).message}`)
    }
  }

  #key(number: number): string {
    const { prefix = 'load/', keys = Number.POSITIVE_INFINITY } = this.#options
    return `${prefix}${String(number % keys).padStart(8, '0')}`
  }

  #nextAcknowledgement(timeoutMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, timeoutMs)
      this.#listeners.push(() => {
        clearTimeout(timer)
        resolve()
      })
    })
  }
}
