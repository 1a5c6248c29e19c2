/** Tracks the connections, completion and latencies of a streaming workload. */

import { Http2Client } from './http2-client.ts'

export interface ConnectionSpec {
  readonly endpoint: string
  readonly connections: number
  /** Streams per connection. */
  readonly streams: number
}

export interface StreamingResult {
  readonly seconds: number
  /** Events or keep-alives per second. */
  readonly perSecond: number
  readonly meanMs: number
  readonly p99Ms: number
  /** CPU time of the generator. */
  readonly cpuSeconds: number
}

/** A run fails after this long without progress. */
const STALL_TIMEOUT_MS = 10_000

export class StreamingRun {
  readonly #clients: Http2Client[] = []
  readonly #latenciesMs: number[] = []
  #finished = Promise.withResolvers<void>()
  #progressed = true
  #startMs = 0
  #cpu = process.cpuUsage()

  readonly fail = (error: Error): void => this.#finished.reject(error)

  async connect({ endpoint, connections }: ConnectionSpec): Promise<readonly Http2Client[]> {
    for (let i = 0; i < connections; i++) {
      this.#clients.push(await Http2Client.open(endpoint, this.fail))
    }
    return this.#clients
  }

  /** Waits for `done`. `progress` describes the state for the error if the run stalls. */
  async until(progress: () => string): Promise<void> {
    const silence = setInterval(() => {
      if (!this.#progressed) this.fail(new Error(`the run stalled at ${progress()}`))
      this.#progressed = false
    }, STALL_TIMEOUT_MS)
    try {
      await this.#finished.promise
      this.#finished = Promise.withResolvers<void>()
    } catch (error) {
      this.#close()
      throw error
    } finally {
      clearInterval(silence)
    }
  }

  done(): void {
    this.#finished.resolve()
  }

  /** Starts the measurement. */
  start(): void {
    this.#startMs = performance.now()
    this.#cpu = process.cpuUsage()
  }

  recordLatency(sinceMs: number): void {
    this.#progressed = true
    this.#latenciesMs.push(performance.now() - sinceMs)
  }

  #close(): void {
    for (const client of this.#clients) client.close()
  }

  /** Ends the run and closes its connections. */
  result(count: number): StreamingResult {
    const seconds = (performance.now() - this.#startMs) / 1000
    const { user, system } = process.cpuUsage(this.#cpu)
    this.#close()
    const recordLatency = this.#latenciesMs.toSorted((a, b) => a - b)
    return {
      seconds,
      perSecond: count / seconds,
      meanMs: recordLatency.reduce((sum, ms) => sum + ms, 0) / recordLatency.length,
      p99Ms: recordLatency[Math.floor(0.99 * (recordLatency.length - 1))] ?? 0,
      cpuSeconds: (user + system) / 1e6,
    }
  }
}
