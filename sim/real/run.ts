/** `plasma sim run --real`: plays a schedule against real processes, and checks the recorded history. */

import { constants } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { retryFor } from '../../src/cli/smoke/check.ts'
import type { FlareClient } from '../../src/client/flaredb/index.ts'
import type { Output } from '../commands/output.ts'
import type { Schedule } from '../engine/faults/schedule.ts'
import { EXIT, type Violation } from '../engine/report.ts'
import { Randomness } from '../engine/world/random.ts'
import { openAccounts } from './bank.ts'
import { RealCluster } from './cluster.ts'
import { differencesOf, formatDifferences } from './differences.ts'
import { Clock, formatSeconds, History } from './history.ts'
import { Injector } from './injector.ts'
import { Operator } from './operator.ts'
import { type Added, formatReport, reportOf } from './report.ts'
import { ScriptedClients } from './scripted.ts'
import { connectFlare, Workload } from './workload.ts'

/** For the cluster to serve, at the start and after the faults have ended. */
export const SERVE_TIMEOUT_MS = 60_000
/** After the last step, the workload has at least the first time and at most the second. */
const TAIL_US = [1_000_000, 60_000_000] as const
const POLL_MS = 100

export interface Playing {
  readonly schedule: Schedule
  readonly cluster: RealCluster
  readonly clock: Clock
  readonly history: History
  readonly injector: Injector
  goesOn(): boolean
  checkRecovery(workload: Workload): Promise<void>
}

/** What a soak test adds to a run. */
interface Soak {
  /** Config overrides. */
  readonly sets: readonly string[]
  onLine(node: string, line: string): void
  /** Must be safe to repeat. */
  setUp(cluster: RealCluster): Promise<void>
  play(playing: Playing): Promise<Added>
}

/** Prints the progress and the report, and returns the exit code. */
export async function runReal(schedule: Schedule, output: Output, soak?: Soak): Promise<number> {
  if (schedule.workload.actors) {
    output.message(`${schedule.name}: --real runs only the workloads of Chainfire and FlareDB`)
    return EXIT['invalid-schedule']
  }
  if (!soak) for (const line of formatDifferences(differencesOf(schedule))) output.message(line)
  // The cluster removes itself on exit.
  const exit = (signal: NodeJS.Signals): void => process.exit(128 + constants.signals[signal])
  const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const
  for (const signal of signals) process.on(signal, exit)
  try {
    return await new RealRun(schedule, output, soak).run()
  } finally {
    for (const signal of signals) process.off(signal, exit)
  }
}

class RealRun {
  readonly #schedule: Schedule
  readonly #output: Output
  readonly #soak: Soak | undefined
  readonly #violations: Violation[] = []
  readonly #leaderChangesUs: number[] = []
  /** Undefined until the cluster serves. */
  #clock: Clock | undefined

  constructor(schedule: Schedule, output: Output, soak?: Soak) {
    this.#soak = soak
    this.#output = output
    this.#schedule = schedule
  }

  async run(): Promise<number> {
    const cluster = await RealCluster.create(this.#schedule, {
      sets: this.#soak?.sets,
      onLine: this.#soak?.onLine,
      onLeader: (node, term) => {
        if (this.#clock?.hasEnded === false) this.#leaderChangesUs.push(this.#clock.nowUs)
        this.#print(`${node} leads in term ${term}`)
      },
      onFailure: (message) => {
        this.#violations.push({ invariant: 'process', message, atUs: this.#clock?.nowUs ?? 0 })
        this.#print(message)
      },
    })
    const flare = connectFlare(cluster.nodes)
    let played: {
      readonly history: History
      readonly injector: Injector
      readonly added: Added | undefined
    }
    try {
      this.#output.message(
        `starting ${this.#schedule.cluster.nodes} nodes in ${cluster.local.directory}`,
      )
      if (!(await this.#setUp(cluster, flare))) return EXIT.harness
      played = await this.#play(cluster, flare)
    } finally {
      flare.close()
      await cluster.stop()
    }
    const { history, injector, added } = played
    const report = reportOf(this.#schedule, history, {
      ...added,
      violations: this.#violations,
      leaderChangesUs: this.#leaderChangesUs,
      faults: Object.fromEntries(injector.faults),
      failedSteps: injector.results.violations(injector.steps, {}),
      approximated: [...injector.approximated],
    })
    this.#output.message(`\n${formatReport(report)}`)
    this.#output.result(report)
    return EXIT[report.verdict]
  }

  async #setUp(cluster: RealCluster, flare: FlareClient): Promise<boolean> {
    try {
      await cluster.start()
      for (const { client } of cluster.members) {
        await retryFor(SERVE_TIMEOUT_MS, () => client.kv.get('ready'))
      }
      if (this.#schedule.cluster.flare) await retryFor(SERVE_TIMEOUT_MS, () => openAccounts(flare))
      await retryFor(SERVE_TIMEOUT_MS, async () => this.#soak?.setUp(cluster))
      return true
    } catch (error) {
      this.#output.message(`the cluster does not serve: ${(error as Error).message}`)
      return false
    }
  }

  async #play(cluster: RealCluster, flare: FlareClient) {
    const schedule = this.#schedule
    const clock = new Clock()
    this.#clock = clock
    const print = (line: string): void => this.#print(line)
    const history = new History(clock)
    const workload = new Workload(schedule, cluster, clock, history)
    const operator = new Operator(
      cluster,
      flare,
      new Randomness(schedule.seed).stream('operator', ''),
    )
    const scripted = new ScriptedClients(schedule.timeline, history, print)
    const injector = new Injector(schedule, { cluster, clock, operator, workload, scripted, print })

    const { clients, operations, durationUs } = schedule.workload
    const lastUs = injector.steps.reduce((us, { atUs, forUs }) => Math.max(us, atUs + forUs), 0)
    const hasWork = (): boolean =>
      durationUs === undefined
        ? clients > 0 && history.calls.length < operations && clock.nowUs < lastUs + TAIL_US[1]
        : clock.nowUs < durationUs
    let awaitsSteps = this.#soak !== undefined
    const goesOn = (): boolean => awaitsSteps || hasWork() || clock.nowUs < lastUs + TAIL_US[0]
    const showProgress = async (): Promise<void> => {
      for (; goesOn(); await sleep(POLL_MS)) {
        const progress = `${formatSeconds(clock.nowUs).padStart(9)}  ${history.calls.length} calls`
        this.#output.progress(progress)
      }
    }
    const steps = injector.play({ oneAtATime: awaitsSteps }).then(() => {
      awaitsSteps = false
    })
    const checkRecovery = (each: Workload) => this.#checkRecovery(cluster, each)
    const added = this.#soak?.play({
      schedule,
      cluster,
      clock,
      history,
      injector,
      goesOn,
      checkRecovery,
    })
    await Promise.all([workload.run(goesOn), showProgress()])
    await scripted.finished()
    clock.end()
    print('ending all faults, and reading every key at every member')
    await steps
    await checkRecovery(workload)
    return { history, injector, added: await added }
  }

  async #checkRecovery(cluster: RealCluster, workload: Workload): Promise<void> {
    const endMs = performance.now() + SERVE_TIMEOUT_MS
    for (const node of cluster.members.filter(({ files }) => files)) {
      while (!(await workload.readBack(node))) {
        if (this.#violations.length > 0) return
        if (performance.now() > endMs) {
          const message = `${node.name} did not serve within ${SERVE_TIMEOUT_MS / 1000} s after the faults ended`
          this.#violations.push({ invariant: 'liveness', message })
          return
        }
        await sleep(POLL_MS)
      }
    }
  }

  #print(line: string): void {
    const time = this.#clock ? formatSeconds(this.#clock.nowUs) : ''
    this.#output.message(`${time.padStart(9)}  ${line}`)
  }
}
