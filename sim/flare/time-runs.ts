/** After wrong dates have been corrected, the oracle's time must run: TTLs, locks and the safe point go by it. */

import { SYSTEM, TIMESTAMP_ORACLE } from '../../src/actors/flaredb/options.ts'
import { physicalMs } from '../../src/core/region/timestamps.ts'
import { address } from '../../src/runtime/address.ts'
import type { OracleStamps, OracleStampsAre } from '../../src/wire/messages/oracle.ts'
import type { World } from '../world/world.ts'

const INTERVAL_MS = 500

export class TimeRuns {
  /** Two timestamps were as far apart as the requests for them, roughly. */
  done = false
  readonly #world: World
  #lastMs: number | undefined

  constructor(world: World) {
    this.#world = world
    this.#ask()
  }

  #ask(): void {
    if (this.done) return
    const { kernel } = this.#world
    kernel.after(INTERVAL_MS * 1000, { node: '', kind: 'time-runs' }, () => this.#ask())
    const leader = this.#world.leader()
    if (leader === undefined) return
    const oracle = address(leader.name, TIMESTAMP_ORACLE, SYSTEM)
    const ask: OracleStamps = { kind: 'oracle.stamps', count: 1 }
    this.#world.groupShard(leader)?.outside.askThen(oracle, ask, INTERVAL_MS, (outcome) => {
      if (!outcome.ok || outcome.message.kind !== 'oracle.stamps-are') return
      const ms = physicalMs((outcome.message as OracleStampsAre).first)
      this.done ||= Math.abs(ms - (this.#lastMs ?? 0) - INTERVAL_MS) < INTERVAL_MS / 2
      this.#lastMs = ms
    })
  }
}
