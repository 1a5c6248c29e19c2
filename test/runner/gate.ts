/**
 * Chooses the long tests that the gate (`.ci/run`) runs after the quick ones. All long tests
 * together take over an hour, so the gate runs three groups:
 *
 * 1. The *smoke tests*, always.
 * 2. One share of the *rotation*, which divides all other long tests into twelve shares of about
 *    equal cost. The shares take turns as the history grows, so a test also runs when nobody
 *    changes what it covers.
 * 3. The tests that cover recent changes, the most relevant first, until the budget is spent.
 *
 * The choice depends only on the Git history and on files in the repository, and never on a clock
 * or a measurement of the current run. So a failure in CI can be repeated on any machine.
 */

import { hash } from 'node:crypto'
import { type AffectedBy, byRelevance } from './affected.ts'
import { type Costs, describeCost, estimateSeconds, formatMinutes, takeWithin } from './costs.ts'
import { isMutant, isQuick } from './parts.ts'

/**
 * The time for all of `.ci/run` on two cores. CI allows 90 minutes, and some of its machines are
 * half as fast.
 */
export const BUDGET_SECONDS = 35 * 60

/**
 * The time that `.ci/run` spends outside tests: installing, `npm start`, the static checks and two
 * builds.
 */
const SETUP_SECONDS = 5 * 60

/**
 * The least time that the other groups should leave for recent changes. `check.ts` reports when
 * they do not.
 */
export const RESERVED_FOR_CHANGES_SECONDS = 10 * 60

/**
 * The time that is set aside for the mutants of recent changes. They get more only if the test
 * files leave some, because one change can affect a hundred mutants, which would crowd out the
 * files.
 */
const CHANGED_MUTANTS_SECONDS = 90

export const ROTATION_SHARES = 12

/**
 * The most that the gap between two commits adds to the working time. A longer gap is a pause, such
 * as a night.
 */
const MAX_GAP_SECONDS = 30 * 60

/**
 * The working time for which one share has its turn: three hours of work, and the pause before
 * them.
 */
const TURN_SECONDS = 3 * 60 * 60 + MAX_GAP_SECONDS

/**
 * The number of commits that count as recent. The gate cannot know which commits an earlier run has
 * tested.
 */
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
  'test/durable/cluster/actors.test.ts',
  // The simulator runs, shrinks and replays a schedule.
  'test/cli/sim.test.ts',
]

export interface GateInput {
  /** All tests of the repository. */
  readonly tests: readonly string[]
  readonly costs: Costs
  /** The share of the rotation to run, counted from 0. */
  readonly share: number
  /** The files of each recent change, with the newest change first. */
  readonly changes: readonly (readonly string[])[]
  readonly affectedBy: AffectedBy
}

/** Every long test is in exactly one of the five lists. */
export interface GatePlan {
  readonly smoke: readonly string[]
  readonly rotation: readonly string[]
  readonly changed: readonly string[]
  /**
   * The tests that belong to this share or cover a recent change, but did not fit into the budget.
   */
  readonly overBudget: readonly string[]
  /** The tests that cover no recent change, and belong to another share of the rotation. */
  readonly unaffected: readonly string[]
  /** The share of the rotation, counted from 0. */
  readonly share: number
  /** The estimated time of the whole gate, including its setup and the quick tests. */
  readonly seconds: number
}

export function planGate({ tests, costs, share, changes, affectedBy }: GateInput): GatePlan {
  const smoke = tests.filter((test) => SMOKE_TESTS.includes(test))
  const rotating = tests.filter((test) => !isQuick(test) && !smoke.includes(test))
  const inShare = testsInShare(share, rotating, costs)
  // A share that is too heavy does not fail `npm run check`, so it must be cut to the budget here.
  const rotation = takeWithin(BUDGET_SECONDS - baseSeconds(tests, costs), inShare, costs)
  const fixedSeconds = baseSeconds(tests, costs) + estimateSeconds(rotation, costs)

  const others = without(rotating, inShare)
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
    overBudget: [...without(inShare, rotation), ...without(wanted, changed)],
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

/**
 * Estimates the time that every run of the gate needs: for its setup, the quick tests and the smoke
 * tests.
 */
export function baseSeconds(tests: readonly string[], costs: Costs): number {
  const alwaysRun = tests.filter((test) => isQuick(test) || SMOKE_TESTS.includes(test))
  return SETUP_SECONDS + estimateSeconds(alwaysRun, costs)
}

/**
 * Returns the share whose turn it is, given the time of each commit in seconds, oldest first.
 *
 * CI tests only the last commit of a submission, and the history does not show where a submission
 * ends. A count of commits would therefore pick a share at random, and could miss one for a long
 * time. The turn follows the *working time* instead, which is the sum of the gaps between the
 * commits, each limited to `MAX_GAP_SECONDS`. A submission that adds at most `TURN_SECONDS` to it
 * runs the same share as the submission before it, or the next one.
 */
export function currentShare(commitTimes: readonly number[]): number {
  let workingSeconds = 0
  for (const [i, time] of commitTimes.entries()) {
    const gap = time - (commitTimes[i - 1] ?? time)
    // The gap is negative if the clocks of two committers disagree.
    workingSeconds += Math.min(Math.max(gap, 0), MAX_GAP_SECONDS)
  }
  return Math.floor(workingSeconds / TURN_SECONDS) % ROTATION_SHARES
}

/**
 * Returns the tests of one share. Imagine that all rotating tests run one after another, and cut
 * that time into equal shares. A test belongs to the share in which it is half done, so a share
 * differs from the average by at most the cost of the longest test.
 *
 * The tests are ordered by the hashes of their names. That order mixes the products, and does not
 * depend on the costs, so adding a test or measuring one again moves only the tests near a cut to
 * another share.
 */
function testsInShare(share: number, rotating: readonly string[], costs: Costs): string[] {
  const shareSeconds = estimateSeconds(rotating, costs) / ROTATION_SHARES
  const ordered = rotating.toSorted((a, b) => (hash('sha256', a) < hash('sha256', b) ? -1 : 1))
  const inShare: string[] = []
  let start = 0
  for (const test of ordered) {
    const seconds = estimateSeconds([test], costs)
    const position = Math.floor((start + seconds / 2) / shareSeconds)
    // A last test that costs nothing lies exactly at the end of the last share.
    if (Math.min(position, ROTATION_SHARES - 1) === share) inShare.push(test)
    start += seconds
  }
  return inShare.sort()
}

const without = (tests: readonly string[], excluded: readonly string[]): string[] =>
  tests.filter((test) => !excluded.includes(test))

/** Names every long test under the reason why the gate runs it or leaves it out. */
export function describePlan(plan: GatePlan, costs: Costs): string {
  const group = (title: string, tests: readonly string[]): string =>
    [`${title} (${describeCost(tests, costs)}):`, ...tests].join('\n  ')
  return [
    group('Left out, because they cover no recent change', plan.unaffected),
    group('Left out for lack of time', plan.overBudget),
    group('Selected as smoke tests', plan.smoke),
    group(
      `Selected as share ${plan.share + 1} of ${ROTATION_SHARES} of the rotation`,
      plan.rotation,
    ),
    group('Selected because they cover a recent change', plan.changed),
    `With its setup and the quick tests, the gate should take ${formatMinutes(plan.seconds)} on two cores.`,
  ].join('\n\n')
}
