/** The memory of the nodes while a million durable actors are called, once each, and afterwards. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Cluster } from '../cluster.ts'
import { ACTOR_FILES, connectActors } from './actor-calls.ts'
import { closedLoop, expectCount, type Row, randomBelow, type Sample, scaled } from './row.ts'

const ACTORS = 1_000_000
const CONNECTIONS = 30
const WORKERS = 300
const SAMPLE_MS = 5000
const REST_MS = 30_000
const VERIFIED_ACTORS = 1000

/** Successive actors are far apart in key order, as those of users are. */
const keyOf = (actor: number): string => (Math.imul(actor, 0x9e3779b1) >>> 0).toString(16)

/** Samples until `isOver`. Unlike the runner, it also sees the terms of regions that are new. */
async function sample(
  cluster: Cluster,
  everyMs: number,
  count: () => number,
  isOver: () => boolean,
) {
  const startMs = performance.now()
  const terms = new Map<string, number>()
  const begun = { elections: 0, regionTerms: 0 }
  const timeline: Sample[] = []
  for (let isLast = false; !isLast; await sleep(isLast ? 0 : everyMs)) {
    isLast = isOver()
    for (const [group, term] of (await cluster.terms()) ?? []) {
      const known = terms.get(group) || term
      begun[group === 'kv' ? 'elections' : 'regionTerms'] += Math.max(0, term - known)
      terms.set(group, Math.max(term, known))
    }
    const seconds = (performance.now() - startMs) / 1000
    const residentBytes = cluster.nodes.map((node) => node.memory().resident)
    timeline.push({ seconds, operations: count(), residentBytes, ...begun })
  }
  return timeline
}

export const MILLION_ACTORS_ROW: Row = {
  name: 'million-actors',
  title: 'Memory growth for 1,000,000 durable actors',
  metric: 'memory',
  cluster: 'million actors',
  peers: [],
  actors: ACTOR_FILES,
  timeoutSeconds: 1800,
  async prepare(cluster, scale) {
    const call = await connectActors(cluster, CONNECTIONS)
    const operations = scaled(ACTORS, scale)
    let started = 0
    let isOver = false
    const expectOne = async (worker: number, actor: number, handler: string, input: string) =>
      expectCount('increments', Number(await call(worker, keyOf(actor), handler, input)), 1)
    const createAndRest = async () => {
      const create = (worker: number) => expectOne(worker, started++, 'add', '1')
      const outcome = await closedLoop(WORKERS, { operations }, create)
      await sleep(REST_MS * scale)
      isOver = true
      return outcome
    }
    return {
      async run() {
        const sampling = sample(
          cluster,
          SAMPLE_MS * scale,
          () => started,
          () => isOver,
        )
        const [outcome, timeline] = await Promise.all([createAndRest(), sampling])
        return { ...outcome, timeline }
      },
      async verify() {
        for (let i = 0; i < scaled(VERIFIED_ACTORS, scale); i++) {
          await expectOne(i, randomBelow(operations), 'get', '')
        }
      },
    }
  },
}
