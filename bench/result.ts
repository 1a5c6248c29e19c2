/** What the runner reports for one row on one system. */

export interface Measurement {
  /** Successful requests or transactions. For a large request, its keys or events. */
  readonly operations: number
  readonly seconds: number
  /** Request latencies. Absent if the row is a single request. */
  readonly p50Ms?: number
  readonly p99Ms?: number
  /** CPU time of all nodes per operation, including the background work that follows. */
  readonly cpuMicros: number
  /** CPU time of the load generator per operation. */
  readonly clientCpuMicros: number
  /** The highest resident memory of any node during the row. */
  readonly peakBytes: number
  /** The most by which a node's peak exceeded its resident memory before the row. */
  readonly growthBytes: number
  /** Resident memory of the largest node afterwards. */
  readonly residentBytes: number
  /** Size of the largest data directory afterwards. */
  readonly diskBytes: number
}

/** The system of a row that uses no node. */
export const BASELINE = 'Node.js'

export interface Result {
  readonly row: string
  readonly title: string
  /** The figure that is compared: operations per second, seconds, growth of memory, or CPU use. */
  readonly metric: 'rate' | 'time' | 'memory' | 'cpu'
  /** For a point of a growth curve, the number of keys. */
  readonly keys?: number | undefined
  readonly system: string
  /** The round with the median rate. Absent if the row did not finish. */
  readonly measurement?: Measurement | undefined
  /** Raft terms that began during any round. For FlareDB, this includes leader transfers. */
  readonly elections?: number | undefined
  /** Operations per second in each round after the warm-up. */
  readonly rounds: readonly number[]
  /** Why the row failed. It may have a measurement nevertheless. */
  readonly error?: string | undefined
}

export const rateOf = ({ operations, seconds }: Measurement): number => operations / seconds
