/**
 * Keys expire by the cluster's time, which can stay ahead of the date after a wrong clock was
 * corrected. Files hold times by this machine's clock, so that they do not carry that lead into
 * another cluster.
 */

import { EXPIRY_MS_MAX, type FlareClient } from '../../client/flare/index.ts'

/** Within this, the clocks count as equal, and times are copied exactly. */
const TOLERANCE_MS = 5000

/** Times are milliseconds since 1970; 0 is never. */
export class ExpiryTimes {
  readonly #db: Pick<FlareClient, 'timestamp'>
  #leadMs: Promise<number> | undefined

  constructor(db: Pick<FlareClient, 'timestamp'>) {
    this.#db = db
  }

  toFile(ms: bigint): Promise<bigint> {
    return this.#shifted(ms, -1)
  }

  toCluster(ms: bigint): Promise<bigint> {
    return this.#shifted(ms, 1)
  }

  async #shifted(ms: bigint, sign: number): Promise<bigint> {
    if (ms === 0n) return 0n
    this.#leadMs ??= this.#measure()
    const shifted = Number(ms) + sign * (await this.#leadMs)
    return BigInt(Math.min(Math.max(shifted, 1), EXPIRY_MS_MAX))
  }

  async #measure(): Promise<number> {
    const before = Date.now()
    const clusterMs = Number((await this.#db.timestamp()) >> 16n)
    const after = Date.now()
    const agrees = clusterMs > before - TOLERANCE_MS && clusterMs < after + TOLERANCE_MS
    return agrees ? 0 : clusterMs - after
  }
}
