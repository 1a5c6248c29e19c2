/**
 * An in-memory `Meter`. Each thread has one, and the main thread merges the snapshots of the others
 * into its own.
 */

import type { Meter } from './ports.ts'

interface HistogramSnapshot {
  /**
   * The non-cumulative count of each bucket of `bucketBounds(name)`, followed by the overflow
   * bucket.
   */
  readonly counts: readonly number[]
  readonly sum: number
}

/** Plain data, so it can be posted to another thread. */
export interface MetricsSnapshot {
  readonly counters: readonly (readonly [name: string, by: number])[]
  readonly gauges: readonly (readonly [name: string, value: number])[]
  readonly histograms: readonly (readonly [name: string, reading: HistogramSnapshot])[]
}

const SECONDS = [
  0.0001, 0.0002, 0.0005, 0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512,
  1.024, 2.048, 4.096, 8.192,
]
/** For operations that do no I/O. */
const FINE_SECONDS = [
  0.000_001, 0.000_002, 0.000_005, 0.000_01, 0.000_02, 0.000_05, 0.000_1, 0.000_5, 0.001, 0.01, 0.1,
  1,
]
/** For what waits on other systems. */
const LONG_SECONDS = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 1800]
const BYTES = [64, 256, 1024, 4096, 16_384, 65_536, 262_144, 1_048_576, 4_194_304]

/** The upper bounds of a histogram's buckets, chosen by the suffix of its name. */
export function bucketBounds(name: string): readonly number[] {
  const plain = name.replace(/\{.*$/, '')
  if (plain.endsWith('_bytes')) return BYTES
  if (/_(?:effect|timer_lag)_seconds$/.test(plain)) return LONG_SECONDS
  return plain.endsWith('_decision_seconds') ? FINE_SECONDS : SECONDS
}

interface Histogram {
  readonly bounds: readonly number[]
  readonly counts: number[]
  sum: number
}

export class MetricsRegistry implements Meter {
  readonly #counters = new Map<string, { amount: number }>()
  readonly #gauges = new Map<string, number>()
  readonly #histograms = new Map<string, Histogram>()

  count(name: string, amount = 1): void {
    const counter = this.#counters.get(name)
    if (counter === undefined) this.#counters.set(name, { amount })
    else counter.amount += amount
  }

  gauge(name: string, value: number): void {
    this.#gauges.set(name, value)
  }

  observe(name: string, value: number): void {
    const histogram = this.#histogram(name)
    const { bounds, counts } = histogram
    let bucket = 0
    while (bucket < bounds.length && value > (bounds[bucket] as number)) bucket++
    counts[bucket] = (counts[bucket] as number) + 1
    histogram.sum += value
  }

  snapshot(): MetricsSnapshot {
    return {
      counters: Array.from(this.#counters, ([name, { amount }]) => [name, amount]),
      gauges: [...this.#gauges],
      histograms: [...this.#histograms].map(([name, { counts, sum }]) => [
        name,
        { counts: [...counts], sum },
      ]),
    }
  }

  /** Returns a snapshot and resets the counters and histograms. */
  drain(): MetricsSnapshot {
    const snapshot = this.snapshot()
    this.#counters.clear()
    this.#histograms.clear()
    for (const [name, value] of this.#gauges) if (Number.isNaN(value)) this.#gauges.delete(name)
    return snapshot
  }

  /** Adds a snapshot drained from another registry. */
  merge({ counters, gauges, histograms }: MetricsSnapshot): void {
    for (const [name, amount] of counters) this.count(name, amount)
    for (const [name, value] of gauges) {
      if (Number.isNaN(value)) this.#gauges.delete(name)
      else this.gauge(name, value)
    }
    for (const [name, { counts, sum }] of histograms) {
      const histogram = this.#histogram(name)
      for (const [bucket, count] of counts.entries()) {
        histogram.counts[bucket] = (histogram.counts[bucket] as number) + count
      }
      histogram.sum += sum
    }
  }

  #histogram(name: string): Histogram {
    let histogram = this.#histograms.get(name)
    if (!histogram) {
      const bounds = bucketBounds(name)
      histogram = { bounds, counts: new Array(bounds.length + 1).fill(0), sum: 0 }
      this.#histograms.set(name, histogram)
    }
    return histogram
  }
}
