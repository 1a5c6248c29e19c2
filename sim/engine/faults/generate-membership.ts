/**
 * Generates membership changes, and faults that are triggered by their steps. The changes often
 * overlap, and the cluster may refuse them.
 */

import type { Randomness, RandomStream } from '../world/random.ts'
import { interruption } from './generate-aimed.ts'
import {
  type ClusterSpec,
  type Fault,
  INVALID_CHANGES,
  MEMBER_ROLES,
  type Step,
} from './schedule.ts'

const SECOND = 1_000_000
/** Each node makes a run slower. */
const MAX_NODES = 7

/** The marks that a change passes, as the roster records it and as the Raft groups carry it out. */
const STAGES = [
  'roster.added',
  'roster.joining',
  'roster.active',
  'roster.leaving',
  'roster.removed',
  'membership.announce',
  'membership.add-learner',
  'membership.promote',
  'membership.transfer',
  'membership.demote',
  'membership.drain',
  'membership.remove',
  'raft.joint-entered',
  'raft.joint-left',
]

class Plan {
  readonly steps: Step[] = []
  readonly random: RandomStream
  readonly cluster: ClusterSpec
  joiningNodes = 0
  #atUs: number

  constructor(random: RandomStream, cluster: ClusterSpec) {
    this.random = random
    this.cluster = cluster
    this.#atUs = random.between(SECOND, 4 * SECOND)
  }

  /** Adds a step, and lets up to 3 s pass. */
  add(fault: Fault): void {
    this.steps.push({ atUs: this.#atUs, forUs: 0, fault })
    this.wait(this.random.below(this.random.pick([SECOND / 10, 3 * SECOND, 3 * SECOND])))
  }

  wait(us: number): void {
    this.#atUs += us
  }

  joiningNode(): string {
    return `n${this.cluster.nodes + ++this.joiningNodes}`
  }

  /** The leader, or a node that has been named so far. */
  anyNode(): string {
    if (this.random.below(3) === 0) return 'leader'
    return `n${this.random.between(1, this.cluster.nodes + this.joiningNodes)}`
  }
}

type Scenario = (plan: Plan) => void

const join: Scenario = (plan) =>
  plan.add({ kind: 'join', node: plan.joiningNode(), role: plan.random.pick(MEMBER_ROLES) })

const joinAndPromote: Scenario = (plan) => {
  const node = plan.joiningNode()
  plan.add({ kind: 'join', node, role: 'learner' })
  plan.add({ kind: 'promote', node })
}

const replace: Scenario = (plan) => {
  const node = plan.anyNode()
  plan.add({ kind: 'replace', node, by: plan.joiningNode(), dead: plan.random.below(3) === 0 })
}

const remove: Scenario = (plan) => {
  const [node, fate] = [plan.anyNode(), plan.random.below(3)]
  plan.add({ kind: 'remove', node, dead: fate === 0, stop: fate === 1 })
}

/** The checkers of regions do not model a disk that is wiped. */
const replaceDisk: Scenario = (plan) => {
  if (plan.cluster.flare !== undefined) remove(plan)
  else plan.add({ kind: 'replace', node: plan.anyNode(), dead: true })
}

/** Among three voters, the removal must be refused until the other node is back. */
const removeDuringOutage: Scenario = (plan) => {
  plan.add({ kind: 'crash', node: 'n1', point: 'now', restartUs: 8 * SECOND })
  plan.wait(4 * SECOND)
  plan.add({ kind: 'remove', node: 'n2', dead: false, stop: false })
}

function replaceAll(plan: Plan): void {
  for (let i = 1; i <= plan.cluster.nodes; i++) {
    const [node, by] = [`n${i}`, plan.joiningNode()]
    if (plan.random.below(2) === 0) {
      plan.add({ kind: 'replace', node, by, dead: false })
    } else {
      plan.add({ kind: 'join', node: by, role: 'voter' })
      plan.add({ kind: 'remove', node, dead: false, stop: false })
    }
  }
}

/** A rolling upgrade beside the other changes, with a rollback that races with the finalization. */
function upgrade(plan: Plan, nodes: number): void {
  const install = (node: string, release: 'old' | 'new'): Fault => {
    return { kind: 'install', node, release, restartUs: plan.random.longTailed(0, SECOND) }
  }
  for (let round = 0; round < 2; round++) {
    for (let i = 1; i <= nodes; i++) plan.add(install(`n${i}`, 'new'))
    plan.wait(2 * SECOND)
    plan.add({ kind: 'finalize' })
  }
  const on = { mark: plan.random.pick(['upgrade.disk-raised', 'roster.upgraded']), occurrence: 1 }
  plan.steps.push({ on, atUs: 0, forUs: 0, fault: install(plan.anyNode(), 'old') })
}

const GROWING = [join, join, joinAndPromote, replace, replace]
const OTHERS = [remove, remove, replaceDisk, removeDuringOutage]

/** Returns no steps unless `enabled`. */
export function generateMembership(
  randomness: Randomness,
  cluster: ClusterSpec,
  enabled: boolean,
): { readonly steps: readonly Step[]; readonly joiningNodes: number } {
  const random = randomness.stream('fault', 'membership')
  const plan = new Plan(random, cluster)
  if (!enabled) return plan
  // A sole member first grows to three voters.
  while (cluster.nodes + plan.joiningNodes < 3) {
    plan.add({ kind: 'join', node: plan.joiningNode(), role: 'voter' })
  }
  if (2 * cluster.nodes <= MAX_NODES && random.below(5) === 0) replaceAll(plan)
  else {
    for (let i = random.between(2, 3); i > 0; i--) {
      const hasRoom = cluster.nodes + plan.joiningNodes < MAX_NODES
      random.pick(hasRoom ? [...GROWING, ...OTHERS] : OTHERS)(plan)
    }
  }
  plan.add({ kind: 'invalid-change', change: random.pick(INVALID_CHANGES) })
  for (const mark of STAGES.filter(() => random.below(3) === 0)) {
    const on = { mark, occurrence: random.between(1, 2) }
    plan.steps.push({
      on,
      atUs: random.longTailed(0, 100_000),
      ...interruption(random, 'membership'),
    })
  }
  const upgrades = new Plan(randomness.stream('fault', 'upgrade'), cluster)
  if (upgrades.random.below(4) === 0) upgrade(upgrades, cluster.nodes + plan.joiningNodes)
  plan.steps.push(...upgrades.steps)
  return plan
}
