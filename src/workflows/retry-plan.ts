/**
 * Decides which steps a retry replaces:
 *
 * 1. the chosen step, and those that follow it in its branch, except the signals that they have taken;
 * 2. the steps that were undone, and the compensations;
 * 3. the steps that were cancelled;
 * 4. the places at limiters that any of those need.
 *
 * A step keeps its key unless its work is known not to stand: it was refused, or was done and undone.
 */

import { ApplicationError } from 'plasma-cluster/actors'
import { escapeName } from './fiber.ts'
import type { PastStep } from './past-steps.ts'
import type { RunState } from './state.ts'
import type { RetriedStep, RunRetryOptions } from './status.ts'

const SHOWN_NAMES = 10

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

export const isWork = ({ type }: PastStep): boolean =>
  type === 'run' || type === 'request' || type === 'send' || type === 'child'

/** Undefined if a parked run only needs to be tried again. Throws an `ApplicationError` if the options do not suffice. */
export function planRetry(
  all: readonly PastStep[],
  run: Run,
  options: RunRetryOptions,
): Plan | undefined {
  const roots = options.from === undefined ? failedSteps(all, run) : chosenSteps(all, options.from)
  if (roots[0]?.isCompensation) {
    const isAgain = (step: PastStep) =>
      roots.includes(step) || (step.isCompensation && step.status === 'cancelled')
    return { steps: all.filter(isAgain).map((step) => planned(step, false)), staysFailed: true }
  }
  const isIdle = roots.length === 0 && !options.undone?.length
  if (isIdle && run.status === 'parked') return undefined
  if (isIdle && run.status === 'completed')
    throw new ApplicationError('no-step', 'the run has completed; choose the step to go on from')
  const isUndone = undoneSteps(all, run, options.undone)
  const isLater = laterSteps(roots, options.from)
  const isReplaced = (step: PastStep) =>
    step.isCompensation || step.status === 'cancelled' || isUndone(step) || isLater(step)
  const steps = withPlaces(all, isReplaced).map((step) => planned(step, isUndone(step)))
  return { steps, staysFailed: false }
}

function planned(step: PastStep, isUndone: boolean): PlannedStep {
  const { status, type, isRefused = false, isCompensation = false } = step
  // A child that has failed is retried too, so it needs its keys.
  if (status === 'failed')
    return { ...step, reason: status, hasNewKey: isRefused && type !== 'child' }
  if (status !== 'completed') return { ...step, reason: 'unfinished', hasNewKey: false }
  return { ...step, reason: isUndone ? 'undone' : 'later', hasNewKey: isUndone || isCompensation }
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
    // Nobody would send it again.
    const hasTaken =
      step.status === 'completed' && (step.type === 'signal' || step.type === 'unread')
    return hasTaken ? step.id === from : chosen.has(step) || follows(step)
  }
}

/** Only the code or the operator can tell what a compensation has undone, and a guess could charge twice. */
function undoneSteps(all: readonly PastStep[], run: Run, given: readonly string[] | undefined) {
  const work = all.filter(isWork)
  const compensations = work.filter((step) => step.isCompensation)
  const isFinished = run.status !== 'parked' && run.forced === undefined
  const isKnown = (step: PastStep) => isFinished && step.status === 'completed' && step.undoes
  const followsFailure = orderedWith(
    all.filter(({ id, status }) => id === run.error?.step && status === 'failed'),
    1,
  )
  const unclear = work.filter((step) =>
    step.isCompensation ? !isKnown(step) : followsFailure(step),
  )
  const own = work.filter((step) => !step.isCompensation)
  const choices = `name those that no longer stand with "undone", or none; the run has ${namesOf(own)}`
  if (given === undefined && unclear.length > 0)
    throw new ApplicationError(
      'unclear',
      `${namesOf(unclear)} may have undone earlier steps; ${choices}`,
    )
  if (given?.length && !all.some(matcherOf(given)))
    throw new ApplicationError('no-step', `no step has any of those names; ${choices}`)
  const declared = compensations.filter(isKnown).flatMap(({ undoes = [] }) => undoes)
  const matches = matcherOf([...declared, ...(given ?? [])])
  return (step: PastStep): boolean => isWork(step) && step.status === 'completed' && matches(step)
}

/** A name stands for every step or group that has it. The ID of the first of them may end with `#1`. */
function matcherOf(names: readonly string[]) {
  const [ids, escaped] = [new Set(names), new Set(names.map(escapeName))]
  return ({ id }: PastStep): boolean =>
    ids.has(id) ||
    ids.has(`${id}#1`) ||
    levelsOf(id).some(([, name]) => escaped.has(name.replace(/#\d+$/, '')))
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

/** Each branch that a step is within, with the name of the step or group that it has there. */
function levelsOf(id: string): [branch: string, name: string][] {
  const parts = id.split('/')
  return parts.flatMap((name, depth) =>
    depth % 2 ? [] : [[parts.slice(0, depth).join('/'), name]],
  )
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

function namesOf(steps: readonly PastStep[]): string {
  const names = [...new Set(steps.map(({ id }) => `"${id.slice(0, 40)}"`))]
  return (
    names.slice(0, SHOWN_NAMES).join(', ') + (names.length > SHOWN_NAMES ? ', …' : '') || 'none'
  )
}
