/**
 * Cluster time: the date by which FlareDB issues timestamps and expires data. It is the median of the
 * nodes' filtered dates, so a minority of wrong clocks has no effect, and it is never below the floor, so
 * it does not go back or stand still when a majority was wrong and is corrected.
 *
 * The floor is a time that the timestamp oracle has used. All arguments named `nowMs` are monotonic.
 */

/**
 * The floor advances slightly slower than real time. Nodes adopt the highest floor that they
 * receive, so at full speed the fastest oscillator would carry it past the date.
 */
const FLOOR_RATE = 0.999

interface Sample {
  readonly dateMs: number
  readonly atMs: number
}

export class ClusterTime {
  readonly #majority: number
  readonly #sampleLifeMs: number
  readonly #samples = new Map<string, Sample>()
  #floor: Sample | undefined

  /** `nodes` is the number of nodes polled. A silent node's last date counts for `sampleLifeMs`. */
  constructor(nodes: number, sampleLifeMs: number) {
    this.#majority = (nodes >> 1) + 1
    this.#sampleLifeMs = sampleLifeMs
  }

  /** Records the current filtered date of a node. */
  sample(node: string, dateMs: number, nowMs: number): void {
    this.#samples.set(node, { dateMs, atMs: nowMs })
  }

  hasSample(node: string): boolean {
    return this.#samples.has(node)
  }

  raiseFloor(floorMs: number, nowMs: number): void {
    if (floorMs > this.floorMs(nowMs)) this.#floor = { dateMs: floorMs, atMs: nowMs }
  }

  /** 0 while none is known. */
  floorMs(nowMs: number): number {
    if (this.#floor === undefined) return 0
    return this.#floor.dateMs + Math.floor((nowMs - this.#floor.atMs) * FLOOR_RATE)
  }

  /** Milliseconds since 1970; undefined without a sample. */
  read(nowMs: number): number | undefined {
    const dates: number[] = []
    for (const [node, { dateMs, atMs }] of this.#samples) {
      if (nowMs - atMs > this.#sampleLifeMs) this.#samples.delete(node)
      else dates.push(dateMs + nowMs - atMs)
    }
    // The latest date that a majority of all nodes has reached, so a node without a sample counts as
    // behind: late expiry is harmless, early expiry loses data.
    const medianMs = dates.sort((a, b) => a - b)[Math.max(0, dates.length - this.#majority)]
    return medianMs === undefined ? undefined : Math.max(medianMs, this.floorMs(nowMs))
  }
}
