/**
 * The rows that wait to leave for the store behind, in runs, each of which gets tables of its own. LevelDB compacts a table
 * with all others that its keys reach over, and what comes of that reaches as far: a single table from a group's
 * revisions to some row far behind them, and all later revisions would go through LevelDB twice.
 */

import type { StoreOp } from '../store.ts'

/** Of a run that is not under way: then it has its turn. */
const MOST_WAITING = 4 * 1024 * 1024

interface Run {
  readonly rows: Map<string, StoreOp>
  bytes: number
}

export class Departures {
  #runs = new Map<string, Run>()

  /** `name`: of the row. */
  add(run: string, name: string, op: StoreOp): void {
    const waiting = this.#runs.get(run) ?? { rows: new Map<string, StoreOp>(), bytes: 0 }
    this.#runs.set(run, waiting)
    waiting.bytes += weightOf(op) - weightOf(waiting.rows.get(name))
    waiting.rows.set(name, op)
  }

  /** Those with rows that wait, the one under way before all others. */
  runs(underWay?: string): readonly string[] {
    const runs = [...this.#runs.keys()]
    return runs.sort((a, b) => Number(b === underWay) - Number(a === underWay))
  }

  /** Which has its turn. */
  next(underWay: string | undefined): string | undefined {
    let next = underWay
    let most = underWay === undefined ? 0 : MOST_WAITING
    for (const [run, { bytes }] of this.#runs) {
      if (run === underWay || bytes <= most) continue
      next = run
      most = bytes
    }
    return next
  }

  /** Its rows leave. */
  take(run: string): Map<string, StoreOp> {
    const rows = this.#runs.get(run)?.rows ?? new Map()
    // A Map that goes on being used holds on to what was deleted from it (`base/number-map.ts`).
    this.#runs = new Map([...this.#runs].filter(([name]) => name !== run))
    return rows
  }
}

/** Of a row, in bytes. */
export const weightOf = (op: StoreOp | undefined): number =>
  op === undefined ? 0 : op.key.length + (op.type === 'put' ? op.value.length : 0)
