/** The load of one release's client libraries during an upgrade. */

import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { textOf } from '../../src/client/values.ts'
import { type TestCluster, until } from '../support/cluster.ts'
import { PROGRESS_TIMEOUT_MS } from '../support/tier.ts'
import { ledger } from './actors.ts'
import { connectServices, type Libraries, type Service, settles } from './services.ts'

const THINK_MS = 300
const MAX_THINK_MS = 3000

class Writer {
  readonly acknowledged: number[] = []
  readonly service: Service
  outage = { ms: 0, phase: '' }
  lastError: unknown

  constructor(service: Service) {
    this.service = service
  }

  /** Runs until `phase` returns undefined. */
  async run(phase: () => string | undefined): Promise<void> {
    for (let n = 1, sinceMs = performance.now(); phase() !== undefined; n++) {
      const startMs = performance.now()
      try {
        await this.service.write(n)
        this.acknowledged.push(n)
        const ms = Math.round(performance.now() - sinceMs)
        if (ms > this.outage.ms) this.outage = { ms, phase: phase() ?? '' }
        sinceMs = performance.now()
      } catch (error) {
        this.lastError = error
      }
      // A slow machine gets less load, because orders cause work that nobody waits for.
      const thinkMs = Math.min(THINK_MS + 2 * (performance.now() - startMs), MAX_THINK_MS)
      sinceMs += thinkMs
      await sleep(thinkMs)
    }
  }

  progress(): Promise<void> {
    const goal = this.acknowledged.length + 2
    const describe = () => `${this.service.name} takes no writes: ${this.lastError}`
    return until(PROGRESS_TIMEOUT_MS, describe, () => this.acknowledged.length >= goal)
  }
}

/** Writes to every service, subscribes to its ledger, and watches its keys. */
export class Load {
  readonly prefix: string
  readonly connected: ReturnType<typeof connectServices>
  readonly writers: readonly Writer[]
  readonly #libraries: Libraries
  readonly #writing: Promise<unknown>
  readonly #listening: Promise<unknown>
  readonly #events: { readonly number: number; readonly data: string }[] = []
  readonly #watched: string[] = []

  /** It writes until `phase` returns undefined. */
  constructor(
    cluster: TestCluster,
    prefix: string,
    libraries: Libraries,
    phase: () => string | undefined,
  ) {
    this.prefix = prefix
    this.#libraries = libraries
    this.connected = connectServices(cluster, prefix, libraries)
    this.writers = this.connected.common.map((service) => new Writer(service))
    this.#writing = Promise.all(this.writers.map((writer) => writer.run(phase)))
    this.#listening = Promise.all([this.#subscribe(), this.#watch()])
    // `check` reports it.
    this.#listening.catch(() => {})
  }

  async progress(): Promise<void> {
    await Promise.all(this.writers.map((writer) => writer.progress()))
  }

  /**
   * Returns a function that finds the writes so far in another cluster, which was restored from a
   * later backup.
   */
  checkpoint(): (restored: TestCluster) => Promise<void> {
    const written = this.writers.map(({ acknowledged }) => [...acknowledged])
    return async (restored) => {
      const { common, close } = connectServices(restored, this.prefix, this.#libraries)
      await checkWrites(common, written).finally(close)
    }
  }

  /** Waits for the writers to end. Rejects if anything was lost or applied twice. */
  async check(): Promise<void> {
    await this.#writing
    // It needs a policy that no longer changes.
    await this.#libraries.iam.policyOf(this.connected.client.iam)
    const written = this.writers.map(({ acknowledged }) => acknowledged)
    await checkWrites(this.connected.common, written)
    await Promise.race([this.#listening, this.#checkListeners()])
  }

  async #checkListeners(): Promise<void> {
    const { client } = this.connected
    const last = await client.actor(ledger, this.prefix).lastEvent()
    await settles('the last event', () => this.#events.at(-1)?.number, last)
    assert.equal(this.#events.length, last)
    assert.equal(new Set(this.#events.map(({ data }) => data)).size, last)
    const { kvs } = await client.kv.get(this.prefix, { prefix: true })
    const stored = kvs.map(({ key }) => textOf(key))
    await settles('the list of watched keys', () => this.#watched.toSorted(), stored)
  }

  async #subscribe(): Promise<void> {
    const events = this.connected.client.actors.subscribe(ledger, this.prefix, { after: 0 })
    for await (const event of events) this.#events.push(event)
  }

  async #watch(): Promise<void> {
    const batches = this.connected.client.watch(this.prefix, { prefix: true, startRevision: 1 })
    for await (const { events } of batches)
      this.#watched.push(...events.map(({ kv }) => textOf(kv.key)))
  }
}

async function checkWrites(services: readonly Service[], written: readonly number[][]) {
  const check = async (service: Service, i: number): Promise<void> => {
    for (const n of written[i] ?? []) await service.check(n)
  }
  await Promise.all(services.map(check))
}
