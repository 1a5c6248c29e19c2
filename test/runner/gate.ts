/**
 * Chooses the long tests that the gate (`.ci/run`) runs after the quick ones. All long tests together take over an
 * hour, so the gate runs three groups:
 *
 * 1. The *smoke tests*, always.
 * 2. One share of the *rotation*, which divides all other long tests into ten shares. Each new commit moves on to the
 *    next share, so a test also runs when nobody changes what it covers.
 * 3. The tests that cover recent changes, the most relevant first, until the budget is spent.
 *
 * The choice depends only on the Git history and on files in the repository, and never on a clock or a measurement of
 * the current run. So a failure in CI can be repeated on any machine.
 */

import { hash } from 'node:crypto'
import { type AffectedBy, byRelevance } from './affected.ts'
import { type Costs, describeCost, estimateSeconds, formatMinutes, takeWithin } from './costs.ts'
import { isMutant, isQuick } from './parts.ts'

/** The time for all of `.ci/run` on two cores. CI allows 90 minutes, and some of its machines are half as fast. */
export const BUDGET_SECONDS = 35 * 60

/** The time that `.ci/run` spends outside tests: installing, `npm start`, the static checks and two builds. */
const SETUP_SECONDS = 5 * 60

/** The least time that the other groups must leave for recent changes. `check.ts` enforces it. */
export const RESERVED_FOR_CHANGES_SECONDS = 10 * 60

/**
 * The time that is set aside for the mutants of recent changes. They get more only if the test files leave some, because
 * one change can affect a hundred mutants, which would crowd out the files.
 */
const CHANGED_MUTANTS_SECONDS = 90

export const ROTATION_SHARES = 10

/** The number of commits that count as recent. The gate cannot know which commits an earlier run has tested. */
export const RECENT_COMMITS = 40

/** Together, these use every product on real processes. */
export const SMOKE_TESTS: readonly string[] = [
  // `plasma smoke` uses Chainfire, FlareDB, IAM, k8shost and PlasmaVMC, and kills each node.
  'test/cli/smoke.test.ts',
  // A cluster starts from config files with TLS and IAM, and a node joins it with a ticket.
  'test/cli/join.test.ts',
  // FlareDB's transactions and splits survive the loss of a leader.
  'test/cluster/flare.test.ts',
  // Durable actors and a workflow run on three nodes.
  'test/cluster/actors.test.ts',
  // The simulator runs, shrinks and replays a schedule.
  'test/cli/sim.test.ts',
]

export interface GateInput {
  /** All tests of the repository. */
  readonly tests: readonly string[]
  readonly costs: Costs
  /** The number of commits in the history, which selects the share of the rotation. */
  readonly commitCount: number
  /** The files of each recent change, with the newest change first. */
  readonly changes: readonly (readonly string[])[]
  readonly affectedBy: AffectedBy
}

/** Every long test is in exactly one of the five lists. */
export interface GatePlan {
  readonly smoke: readonly string[]
  readonly rotation: readonly string[]
  readonly changed: readonly string[]
  /** The tests that cover a recent change, but did not fit into the budget. */
  readonly overBudget: readonly string[]
  /** The tests that cover no recent change, and belong to another share of the rotation. */
  readonly unaffected: readonly string[]
  /** The share of the rotation, counted from 0. */
  readonly share: number
  /** The estimated time of the whole gate, including its setup and the quick tests. */
  readonly seconds: number
}

export function planGate({ tests, costs, commitCount, changes, affectedBy }: GateInput): GatePlan {
  const smoke = tests.filter((test) => SMOKE_TESTS.includes(test))
  const rotating = tests.filter((test) => !isQuick(test) && !smoke.includes(test))
  const share = commitCount % ROTATION_SHARES
  const rotation = rotating.filter((test) => shareOf(test) === share)
  const fixedSeconds =
    SETUP_SECONDS + estimateSeconds([...tests.filter(isQuick), ...smoke, ...rotation], costs)

  const others = without(rotating, rotation)
  const mutants = byRelevance(others.filter(isMutant), changes, affectedBy)
  const files = byRelevance(
    others.filter((test) => !isMutant(test)),
    changes,
    affectedBy,
  )
  const firstMutants = takeWithin(CHANGED_MUTANTS_SECONDS, mutants, costs)
  const wanted = [...firstMutants, ...files, ...without(mutants, firstMutants)]
  const changed = takeWithin(BUDGET_SECONDS - fixedSeconds, wanted, costs)
  return {
    smoke,
    rotation,
    changed,
    overBudget: without(wanted, changed),
    unaffected: without(others, wanted),
    share,
    seconds: fixedSeconds + estimateSeconds(changed, costs),
  }
}

export const selectedBy = ({ smoke, rotation, changed }: GatePlan): string[] => [
  ...smoke,
  ...rotation,
  ...changed,
]

/** A test's share follows from its name alone, so that it keeps its turn when tests are added or measured again. */
const shareOf = (test: string): number =>
  hash('sha256', test, 'buffer').readUInt32BE() % ROTATION_SHARES

const without = (tests: readonly string[], excluded: readonly string[]): string[] =>
  tests.filter((test) => !excluded.includes(test))

/** Names every long test under the reason why the gate runs it or leaves it out. */
export function describePlan(plan: GatePlan, costs: Costs): string {
  const group = (title: string, tests: readonly string[]): string =>
    [`${title} (${describeCost(tests, costs)}):`, ...tests].join('\n  ')
  return [
    group('Left out, because they cover no recent change', plan.unaffected),
    group('Left out for lack of time, although they cover a recent change', plan.overBudget),
    group('Selected as smoke tests', plan.smoke),
    group(
      `Selected as share ${plan.share + 1} of ${ROTATION_SHARES} of the rotation`,
      plan.rotation,
    ),
    group('Selected because they cover a recent change', plan.changed),
    `With its setup and the quick tests, the gate should take ${formatMinutes(plan.seconds)} on two cores.`,
  ].join('\n\n')
}
