/**
 * Runs FlareDB's workload and checkers against real nodes. `run.ts` runs the same ones in the
 * simulator.
 */

import { FLARE_OPTIONS } from '../../src/actors/flaredb/options.ts'
import type { WorkloadSpec } from '../engine/faults/schedule.ts'
import type { CheckedLoad } from '../real/checked-load.ts'
import type { RealHost } from '../real/host.ts'
import type { Findings } from '../real/report.ts'
import { checkFlareHistory } from './checkers/check.ts'
import { EXACT_CLOCK_ERROR_MS } from './clock-error.ts'
import { FeedWitness } from './feed-witness.ts'
import { flareHistories } from './histories.ts'
import { servedCalls } from './served-calls.ts'
import { isUndetermined } from './workload/history.ts'
import { FlareWorkload } from './workload/workload.ts'

/** Nothing else may write to these namespaces. */
const NAMES = { main: 'checked', other: 'checked-other' }
const POLL_US = 100_000
/**
 * The time for the last calls on a healthy cluster. It includes a change of mode, and the expiry of
 * locks.
 */
const FINISH_US = 120_000_000

export interface FlareLoadOptions {
  readonly spec: WorkloadSpec
  /**
   * False if the run loses a disk, or delays or repeats calls. Either can undo an acknowledged
   * write to an eventual namespace.
   */
  readonly keepsEventualWrites: boolean
  /** How long the nodes keep superseded versions, if that is not the default. */
  readonly keepVersionsMs?: number
  /** Multiplies the pauses between splits, merges, drops and changes of mode. */
  readonly pauseFactor?: number
}

export class FlareLoad implements CheckedLoad {
  readonly #host: RealHost
  readonly #options: FlareLoadOptions
  readonly #workload: FlareWorkload
  readonly #witness: FeedWitness
  #pace = { goesOn: (): boolean => false, isIdle: (): boolean => false }
  #endUs = 0

  constructor(host: RealHost, options: FlareLoadOptions) {
    this.#host = host
    this.#options = options
    this.#workload = new FlareWorkload(host, {
      spec: options.spec,
      names: NAMES,
      pauseFactor: options.pauseFactor,
      takeOperation: () => this.#pace.goesOn(),
      isIdle: () => this.#pace.goesOn() && this.#pace.isIdle(),
    })
    this.#witness = new FeedWitness(this.#workload.newCaller('witness'))
  }

  get calls(): number {
    return this.#workload.history.calls.length
  }

  /** Names the longest calls and the last error, to tell a stalled cluster from a slow machine. */
  describeProgress(): string {
    const { nowUs } = this.#host
    const longest = this.#workload.history.calls
      .map(({ method, invokeUs, returnUs = nowUs }) => ({ method, us: returnUs - invokeUs }))
      .sort((a, b) => b.us - a.us)
      .slice(0, 10)
      .map(({ method, us }) => `${method} ${(us / 1e6).toFixed(1)} s`)
    return `longest calls: ${longest.join(', ')}; ${this.#workload.describeProgress()}`
  }

  async run(goesOn: () => boolean, isIdle: () => boolean): Promise<void> {
    const workload = this.#workload
    const { main, other } = workload.namespaces
    this.#pace = { goesOn, isIdle }
    workload.spawn('setup', async () => {
      await workload.setUp()
      for (const namespace of other === undefined ? [main] : [main, other])
        this.#witness.follow(namespace)
      workload.start()
    })
    while (goesOn()) await this.#host.sleep('load', POLL_US)
    this.#pace = { goesOn: () => false, isIdle }
    this.#endUs = this.#host.nowUs
    workload.stop()
  }

  async finish(): Promise<() => Findings> {
    const [host, workload] = [this.#host, this.#workload]
    const finishing = workload
      .finish()
      .then((problems) => this.#witness.finish().then(() => problems))
    const giveUp = host.sleep('load', FINISH_US).then(() => undefined)
    const problems = await Promise.race([finishing, giveUp])
    const progress = `FlareDB's workload could not finish on the healed cluster; ${workload.describeProgress()}`
    const liveness = (problems ?? [progress]).map((message) => ({ invariant: 'liveness', message }))
    const { history, keys } = workload
    // The calls that fail from now on do so only because their clients are closed.
    const calls = history.calls.map((call) => ({ ...call }))
    host.close()
    const conditions = {
      keepVersionsMs: this.#options.keepVersionsMs ?? FLARE_OPTIONS.placement.keepVersionsMs,
      // On a busy machine, any request may time out.
      disturbedFromUs: 0,
      clockErrorMs: EXACT_CLOCK_ERROR_MS,
      keepsEventualWrites: this.#options.keepsEventualWrites,
    }
    const served = servedCalls(calls).filter(({ invokeUs }) => invokeUs < this.#endUs)
    return () => ({
      calls: served.map(({ returnUs = this.#endUs, ...call }) => ({ ...call, endUs: returnUs })),
      indeterminate: calls.filter((call) => call.type === 'write' && isUndetermined(call)).length,
      // Unless the witness has caught up, the ledger lacks the latest writes.
      violations: [
        ...host.violations,
        ...liveness,
        ...(problems ? checkFlareHistory({ ...history, calls }, this.#witness, conditions) : []),
      ],
      undecided: [],
      histories: () => flareHistories({ ...history, calls }, NAMES.main, keys),
    })
  }
}
