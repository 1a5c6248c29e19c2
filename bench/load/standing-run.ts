/** Tracks the connections, completion and latencies of a streaming workload. */

import { Http2Client } from './http2-client.ts'

export interface Lines {
  readonly endpoint: string
  readonly connections: number
  /** Streams per connection. */
  readonly streams: number
}

export interface StandingResult {
  readonly seconds: number
  /** Events or keep-alives per second. */
  readonly perSecond: number
  readonly meanMs: number
  readonly p99Ms: number
  /** CPU time of the generator. */
  readonly cpuSeconds: number
}

/** A run fails after this long without progress. */
const SILENCE_MS = 10_000

export class StandingRun {
  readonly #clients: Http2Client[] = []
  readonly #tookMs: number[] = []
  #over = Promise.withResolvers<void>()
  #moved = true
  #startMs = 0
  #cpu = process.cpuUsage()

  readonly fail = (error: Error): void => this.#over.reject(error)

  async connect({ endpoint, connections }: Lines): Promise<readonly Http2Client[]> {
    for (let i = 0; i < connections; i++) {
      this.#clients.push(await Http2Client.open(endpoint, this.fail))
    }
    return this.#clients
  }

  /** Waits for `done`. `progress` describes the state for the error if the run stalls. */
  async until(progress: () => string): Promise<void> {
    const silence = setInterval(() => {
      if (!this.#moved) this.fail(new Error(`the run stalled at ${progress()}`))
      this.#moved = false
    }, SILENCE_MS)
    try {
      await this.#over.promise
      this.#over = Promise.withResolvers<void>()
    } catch (error) {
      this.#close()
      throw error
    } finally {
      clearInterval(silence)
    }
  }

  done(): void {
    this.#over.resolve()
  }

  /** Starts the measurement. */
  start(): void {
    this.#startMs = performance.now()
    this.#cpu = process.cpuUsage()
  }

  took(sinceMs: number): void {
    this.#moved = true
    this.#tookMs.push(performance.now() - sinceMs)
  }

  #close(): void {
    for (const client of this.#clients) client.close()
  }

  /** Ends the run and closes its connections. */
  result(count: number): StandingResult {
    const seconds = (performance.now() - this.#startMs) / 1000
    const { user, system } = process.cpuUsage(this.#cpu)
    this.#close()
    const took = this.#tookMs.toSorted((a, b) => a - b)
    return {
      seconds,
      perSecond: count / seconds,
      meanMs: took.reduce((sum, ms) => sum + ms, 0) / took.length,
      p99Ms: took[Math.floor(0.99 * (took.length - 1))] ?? 0,
      cpuSeconds: (user + system) / 1e6,
    }
  }
}
