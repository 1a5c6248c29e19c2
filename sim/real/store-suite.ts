/** The real run of a schedule for Chainfire or FlareDB. A soak test adds its own loads to it. */

import { retryFor } from '../../src/cli/smoke/check.ts'
import { ScriptedClients } from '../clients/scripted.ts'
import type { Schedule } from '../engine/faults/schedule.ts'
import { openAccounts } from './bank.ts'
import type { RealCluster } from './cluster.ts'
import { settingsOf } from './differences.ts'
import { type Clock, History } from './history.ts'
import type { Injector } from './injector.ts'
import { plasmaProgram } from './node.ts'
import { type Added, findingsOf } from './report.ts'
import { RealRequests } from './requests.ts'
import { type RealClients, type RealSuite, SERVE_TIMEOUT_MS, type Stage } from './suite.ts'
import { connectFlare, Workload } from './workload.ts'

/** After the last step, the workload has at most this long to use up its operations. */
const MAX_TAIL_US = 60_000_000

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
  /** Returns a node's config overrides. */
  setsOf(node: string): readonly string[]
  onLine(node: string, line: string): void
  /** Must be safe to repeat. */
  setUp(cluster: RealCluster): Promise<void>
  play(playing: Playing): Promise<Added>
}

export function storeSuite(schedule: Schedule, soak?: Soak): RealSuite {
  const setsOf = (node: string) => [...settingsOf(schedule), ...(soak?.setsOf(node) ?? [])]
  return {
    program: { ...plasmaProgram(setsOf), onLine: soak?.onLine },
    playsStepsInTurn: soak !== undefined,
    async setUp(cluster) {
      for (const { client } of cluster.members)
        await retryFor(SERVE_TIMEOUT_MS, () => client.kv.get('ready'))
      if (schedule.cluster.flare) {
        const flare = connectFlare(cluster.nodes)
        await retryFor(SERVE_TIMEOUT_MS, () => openAccounts(flare)).finally(() => flare.close())
      }
      await retryFor(SERVE_TIMEOUT_MS, async () => soak?.setUp(cluster))
    },
    createClients: (stage) => createClients(schedule, stage, soak),
  }
}

function createClients(schedule: Schedule, stage: Stage, soak: Soak | undefined): RealClients {
  const { cluster, clock, print } = stage
  const { clients, operations, durationUs } = schedule.workload
  const history = new History(clock)
  const workload = new Workload(schedule, cluster, clock, history)
  const requests = new RealRequests()
  const checkRecovery = (each: Workload) => stage.awaitRecovery((node) => each.readBack(node))
  let added: Promise<Added> | undefined
  return {
    scripted: new ScriptedClients({
      ...{ clock, print },
      perform: ({ client, request }, node) =>
        history.request({ client, node }, request, () =>
          requests.send(cluster.node(node), 'chainfire', request),
        ),
    }),
    calls: () => history.calls.length,
    hasWork: (lastStepUs) =>
      durationUs === undefined
        ? clients > 0 && history.calls.length < operations && clock.nowUs < lastStepUs + MAX_TAIL_US
        : clock.nowUs < durationUs,
    run(goesOn, injector) {
      added = soak?.play({ schedule, cluster, clock, history, injector, goesOn, checkRecovery })
      return workload.run(goesOn, () => injector.isIdle)
    },
    async finish() {
      await checkRecovery(workload)
      const { histories = [], levels } = (await added) ?? {}
      const service = schedule.cluster.flare ? 'flaredb' : 'chainfire'
      const all = [history, ...histories].map((each) => [service, each] as const)
      return () => ({ ...findingsOf(all), ...(levels && { levels }) })
    },
  }
}
