/**
 * Decides which steps a retry replaces:
 *
 * 1. the chosen step, and those that follow it in its branch, except taken signals and supplied results;
 * 2. the steps that were undone, and the compensations;
 * 3. the steps that were cancelled;
 * 4. the places at limiters that any of those need.
 *
 * A step keeps its key unless it was undone. Even a refusal may have followed the work, in that attempt or an earlier one.
 */

import { ApplicationError } from 'plasma-cluster/actors'
import { isWork } from './journal.ts'
import type { PastStep } from './past-steps.ts'
import type { RunState } from './state.ts'
import type { RetriedStep, RunRetryOptions } from './status.ts'
import { levelsOf, namesOf, SHOWN_NAMES } from './step-ids.ts'
import { declaredUndone, namedUndone } from './undone-steps.ts'

export interface PlannedStep extends PastStep {
  readonly reason: RetriedStep['reason']
  readonly hasNewKey: boolean
}

export interface Plan {
  readonly steps: readonly PlannedStep[]
  /** Only compensations are done again, so the run still fails or is cancelled. */
  readonly staysFailed: boolean
}

type Run = Pick<RunState, 'status' | 'error' | 'forced'>
type Placed = Pick<PastStep, 'id' | 'order'>

/** Undefined if a parked run only needs to be tried again. Throws an `ApplicationError` if the options do not suffice. */
export function planRetry(
  all: readonly PastStep[],
  run: Run,
  options: RunRetryOptions,
): Plan | undefined {
  const roots = options.from === undefined ? failedSteps(all, run) : chosenSteps(all, options.from)
  const named = namedUndone(all, options.undone ?? [])
  if (roots[0]?.isCompensation) {
    const isAgain = (step: PastStep) =>
      roots.includes(step) || (step.isCompensation && step.status === 'cancelled')
    const steps = all.filter(isAgain).map((step) => planned(step, named.has(step)))
    return { steps, staysFailed: true }
  }
  const isIdle = roots.length === 0 && !options.undone?.length
  if (isIdle && run.status === 'parked') return undefined
  if (isIdle && run.status === 'completed')
    throw new ApplicationError('no-step', 'the run has completed; choose the step to go on from')
  const declared = declaredUndone(all, run.status !== 'parked' && run.forced === undefined)
  const isUndone = (step: PastStep) => named.has(step) || declared.steps.has(step)
  const isLater = laterSteps(roots, options.from)
  const failures = all.filter(
    (step) => step.status === 'failed' && (step.id === run.error?.step || isLater(step)),
  )
  if (options.undone === undefined) refuseDoubts(all, failures, declared.doubtful)
  const isReplaced = (step: PastStep) =>
    step.isCompensation ||
    step.status === 'cancelled' ||
    (isUndone(step) && step.status !== 'failed') ||
    isLater(step)
  const steps = withPlaces(all, isReplaced).map((step) =>
    planned(step, isUndone(step) || step.isCompensation === true),
  )
  return { steps, staysFailed: false }
}

function planned(step: PastStep, hasNewKey: boolean): PlannedStep {
  if (step.status === 'failed') return { ...step, reason: 'failed', hasNewKey }
  if (step.status !== 'completed') return { ...step, reason: 'unfinished', hasNewKey }
  return { ...step, reason: hasNewKey ? 'undone' : 'later', hasNewKey }
}

function chosenSteps(all: readonly PastStep[], from: string): PastStep[] {
  const steps = all.filter(({ id }) => id === from || id.startsWith(`${from}/`))
  if (steps.length > 0) return steps
  const text = `the run has no step "${from}"; its last ones are ${namesOf(all.slice(-SHOWN_NAMES))}`
  throw new ApplicationError('no-step', text)
}

/** The one whose error has ended the run, and those after which no work was done. A parked run has caught those. */
function failedSteps(all: readonly PastStep[], { status, error }: Run): PastStep[] {
  const failed = all.filter((step) => step.status === 'failed')
  if (status === 'parked') return error?.step ? [] : failed.filter((step) => step.isCompensation)
  const work = all.filter((step) => isWork(step) && !step.isCompensation)
  const precedesWork = orderedWith(work.reverse(), -1)
  return failed.filter(
    (step) => !step.isCompensation && (step.id === error?.step || !precedesWork(step)),
  )
}

function laterSteps(roots: readonly PastStep[], from: string | undefined) {
  const [first] = roots
  const follows = orderedWith(from && first ? [{ id: from, order: first.order }] : roots, 1)
  const chosen = new Set(roots)
  return (step: PastStep): boolean => {
    // Nobody would send it again, and no provider knows the key of a supplied result.
    const isGiven = step.type === 'signal' || step.type === 'unread' || step.isSupplied
    return isGiven && step.status === 'completed'
      ? step.id === from
      : chosen.has(step) || follows(step)
  }
}

/** What follows a failure or a cancellation may be in a `catch`. Only the operator can tell, and a guess could charge twice. */
function refuseDoubts(
  all: readonly PastStep[],
  failures: readonly PastStep[],
  compensations: readonly PastStep[],
): void {
  const own = all.filter((step) => isWork(step) && !step.isCompensation)
  const followsFailure = orderedWith(failures, 1)
  const reactions = own.filter((step) => step.followsCancellation || followsFailure(step))
  const unclear = [...reactions, ...compensations]
  if (unclear.length === 0) return
  const choices = `name those that no longer stand with "undone", or none; the run has ${namesOf(own)}`
  throw new ApplicationError(
    'unclear',
    `${namesOf(unclear)} may have undone earlier steps; ${choices}`,
  )
}

/** Adds the places that were given back after a replaced step had begun, or after the last step. */
function withPlaces(all: readonly PastStep[], isReplaced: (step: PastStep) => boolean): PastStep[] {
  const steps: PastStep[] = []
  let nextOrder = all.findLast((step) => !step.isCompensation)?.order ?? 0
  for (const step of all.toReversed()) {
    if (!isReplaced(step) && (step.stopOrder ?? 0) <= nextOrder) continue
    steps.push(step)
    nextOrder = Math.min(nextOrder, step.order)
  }
  return steps.reverse()
}

/** Tells whether a step follows one of those, or with -1 precedes it, and not in a parallel branch. They must be in that order. */
function orderedWith(others: readonly Placed[], sign: 1 | -1) {
  const first = new Map<string, { name: string; order: number }>()
  for (const { id, order } of others)
    for (const [branch, name] of levelsOf(id))
      if (!first.has(branch)) first.set(branch, { name, order })
  return ({ id, order }: Placed): boolean =>
    levelsOf(id).some(([branch, name]) => {
      const other = first.get(branch)
      return other !== undefined && other.name !== name && sign * (order - other.order) > 0
    })
}
