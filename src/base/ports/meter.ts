/** Records metrics under their Prometheus names. */
export interface Meter {
  /** Adds to a counter. */
  count(name: string, by?: number): void
  /** Sets a gauge. */
  gauge(name: string, value: number): void
  /** Adds a sample to a histogram, in the unit that ends its name (`_seconds`, `_bytes`). */
  observe(name: string, value: number): void
}

export const NOOP_METER: Meter = { count() {}, gauge() {}, observe() {} }
