/** After wrong dates have been corrected, the oracle's time must run: TTLs, locks and the safe point go by it. */

import { SYSTEM } from '../../src/actors/chainfire/system/group.ts'
import { oracleActor } from '../../src/actors/flaredb/timestamp-oracle/protocol.ts'
import { physicalMs } from '../../src/core/flaredb/region/timestamps.ts'
import type { World } from '../engine/world/world.ts'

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
    const oracle = oracleActor.ref(leader.name, SYSTEM)
    const ask = { kind: 'get-timestamps', count: 1 } as const
    this.#world.groupShard(leader)?.external.ask(oracle, ask, INTERVAL_MS, (outcome) => {
      if (!outcome.ok) return
      const ms = physicalMs(outcome.value.first)
      this.done ||= Math.abs(ms - (this.#lastMs ?? 0) - INTERVAL_MS) < INTERVAL_MS / 2
      this.#lastMs = ms
    })
  }
}
