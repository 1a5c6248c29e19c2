/**
 * Writes batches to a namespace of FlareDB whose regions split and merge all the time. Every key is
 * written by one batch only, so a change feed shows whether a write was lost or applied twice.
 */

import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { type FlareClient, textOf } from '../../src/client/flaredb/index.ts'
import { until } from '../support/cluster.ts'
import { collect } from '../support/collect.ts'

const NAMESPACE = 'merging'
/** Each batch has one key in each of these ranges. */
const PREFIXES = [...'abcdef']
const THINK_MS = 100
const PATIENCE_MS = 120_000

export class MergingLoad {
  /** The client that writes the next batch. */
  writer: FlareClient
  #merges = 0
  #lastRefusal: unknown
  readonly #db: FlareClient
  readonly #acknowledged = new Map<string, bigint>()
  readonly #undetermined = new Set<string>()
  /** The versions of each key in the change feed, which may deliver a version twice. */
  readonly #versions = new Map<string, Set<bigint>>()
  #running: Promise<unknown> = Promise.resolve()
  #following: Promise<void> = Promise.resolve()
  #isOver = false

  constructor(db: FlareClient) {
    this.#db = db
    this.writer = db
  }

  async start(): Promise<void> {
    await this.#db.admin.createNamespace(NAMESPACE)
    this.#following = this.#follow(await this.#db.timestamp())
    // `check` reports the failure.
    this.#following.catch(() => {})
    this.#running = Promise.all([this.#write(), this.#splitAndMerge()])
  }

  /** Waits until some more batches have been written, and some more regions have merged. */
  async progress(): Promise<void> {
    const [keys, merges] = [this.#acknowledged.size + 10 * PREFIXES.length, this.#merges + 2]
    await until(
      PATIENCE_MS,
      () =>
        `${this.#acknowledged.size} of ${keys} keys, and ${this.#merges} of ${merges} merges; ${this.#lastRefusal}`,
      () => this.#acknowledged.size >= keys && this.#merges >= merges,
    )
  }

  stop(): void {
    this.#isOver = true
  }

  /** Rejects if a write was lost, applied twice, or applied after a refusal. Returns the counts. */
  async check(): Promise<string> {
    this.stop()
    await this.#running
    const rows = await collect(this.#db.namespace(NAMESPACE).scan())
    const stored = new Map(rows.map(({ key, version }) => [textOf(key), version]))
    for (const [key, version] of this.#acknowledged) assert.equal(stored.get(key), version, key)
    const hasSeenAll = () => stored.keys().every((key) => this.#versions.has(key))
    await Promise.race([this.#following, until(PATIENCE_MS, () => 'the feed lags', hasSeenAll)])
    for (const [key, versions] of this.#versions) {
      assert.deepEqual([...versions], [stored.get(key)], `the versions of ${key}`)
      assert.ok(this.#acknowledged.has(key) || this.#undetermined.has(key), `${key} was refused`)
    }
    return `${this.#acknowledged.size} keys, ${this.#undetermined.size} undetermined, ${this.#merges} merges`
  }

  async #write(): Promise<void> {
    for (let batch = 0; !this.#isOver; batch++) {
      const ops = PREFIXES.map(
        (each) => ({ op: 'put', key: `${each}/${batch}`, value: '' }) as const,
      )
      const parts = await this.writer
        .namespace(NAMESPACE)
        .batch(ops)
        .catch((error) => [{ ops: [...ops.keys()], version: undefined, error }])
      for (const { version, error, ...part } of parts)
        for (const key of part.ops.map((index) => ops[index]?.key as string)) {
          if (error === undefined) this.#acknowledged.set(key, version as bigint)
          else if (error.reason === 'undetermined') this.#undetermined.add(key)
        }
      await sleep(THINK_MS)
    }
  }

  /** An order fails whenever a node that it needs is restarting, and the next round goes on. */
  async #splitAndMerge(): Promise<void> {
    const { admin } = this.#db
    const step = async (): Promise<void> => {
      const regions = await collect(admin.regions(NAMESPACE))
      const [first, second] = regions.sort((a, b) => Buffer.compare(a.startKey, b.startKey))
      if (first === undefined) return
      if (second === undefined) return admin.split(first.id, PREFIXES.slice(1))
      await admin.merge(first.id, second.id)
      this.#merges++
    }
    while (!this.#isOver) {
      await step().catch((error) => (this.#lastRefusal = error))
      await sleep(5 * THINK_MS)
    }
  }

  async #follow(since: bigint): Promise<void> {
    for await (const { key, version } of this.#db.namespace(NAMESPACE).watch({ since })) {
      const text = textOf(key)
      this.#versions.set(text, (this.#versions.get(text) ?? new Set<bigint>()).add(version))
    }
  }
}
