/**
 * Parks and unparks a workflow run. A run is *parked* when it is held up by a bug in its code, a
 * mismatch with its journal, or a step's fault (`faults.ts`). A parked run does not fail or
 * compensate. Instead, the timer `retry-parked` starts periodic *reviews*, which try the run again,
 * so that it continues by itself after a fix or an outage.
 */

import type { Cause } from 'plasma-cluster/actors'
import { causesOf, DEPLOYED_ROOT } from '../actors/for-workflows.ts'
import { logConcealed } from './end-users.ts'
import type { Entry } from './journal.ts'
import type { Settings } from './settings.ts'
import type { Fault, RunContext, RunState } from './state.ts'
import { type RunError, STEP_FAULT } from './status.ts'
import { INPUT_CHANGED, KeyConflict } from './step-keys.ts'
import { hasProperties, shorten } from './values.ts'

export const MAX_MESSAGE_LENGTH = 1000
/** A parked run is tried again after this share of the time that it has waited. */
export const RETRY = { share: 0.1, minMs: 2000, maxMs: 300_000 }
/** Like `RETRY`, for an effect that has lost its workers. */
const LOST_WORKERS = { share: 2, minMs: 120_000, maxMs: 86_400_000 }

const REVIEW_MS_PER_FAULT = 10

/** Parks the run, and reports the error unless the run is already parked with the same message. */
export function park(workflow: Settings, state: RunState, context: RunContext, error: RunError) {
  const { message, stack = '', step } = error
  const isNew = state.error?.message !== message
  const wasParked = state.status === 'parked'
  Object.assign(state, { status: 'parked', error })
  state.parkedMs ??= context.nowMs
  if (!wasParked) restartReviews(state, context)
  if (!isNew) return
  const text = `the run is parked ${step === undefined ? '' : `at step "${step}" `}by ${message}`
  context.reportError(Object.assign(new Error(text), { stack }, step && { name: STEP_FAULT }))
  if (workflow.authorize) logConcealed(state, context)
}

/**
 * Returns the delay before a parked run is tried again, unless its step has a backoff of its own.
 */
export function parkedDelayMs({ parkedMs }: RunState, nowMs: number): number {
  const delayMs = RETRY.share * (nowMs - (parkedMs ?? nowMs))
  return Math.min(RETRY.maxMs, Math.max(RETRY.minMs, delayMs))
}

/**
 * Returns the delay before an effect that has lost its workers gets another attempt. Their machines
 * may have failed, so the run must go on without an operator. But the effect may also end each
 * worker that it gets, so the delay grows much faster than that of other faults.
 */
export function lostWorkersDelayMs({ parkedMs }: RunState, nowMs: number): number {
  const delayMs = LOST_WORKERS.share * (nowMs - (parkedMs ?? nowMs))
  return Math.min(LOST_WORKERS.maxMs, Math.max(LOST_WORKERS.minMs, delayMs))
}

/**
 * Makes sure that the run looks at its code and its faults by `dueMs`, and in any case often enough
 * to notice a deployment. A review reads all faults, so a run with many of them lets several come
 * due in between.
 */
export function scheduleReview(state: RunState, context: RunContext, dueMs = Infinity): void {
  const { nowMs, collections } = context
  const spacingMs = REVIEW_MS_PER_FAULT * collections.faults.count()
  const delayMs = Math.min(parkedDelayMs(state, nowMs), Math.max(spacingMs, dueMs - nowMs))
  if (nowMs + delayMs >= (state.reviewMs ?? Infinity)) return
  state.reviewMs = nowMs + delayMs
  context.setTimer('retry-parked', delayMs)
}

/**
 * Schedules a parked run's next review afresh. Call it only when the timer `retry-parked` is not
 * pending.
 */
export function restartReviews(state: RunState, context: RunContext): void {
  state.reviewMs = undefined
  scheduleReview(state, context)
}

/**
 * Marks a parked run as running again, and returns the journal note that records the time for which
 * it was parked.
 */
export function unpark(state: RunState, context: RunContext): Entry {
  const { parkedMs: atMs = 0, error: { message = '' } = {} } = state
  Object.assign(state, { status: 'running', error: undefined, parkedMs: undefined })
  state.reviewMs = undefined
  context.cancelTimer('retry-parked')
  return { entry: 'parked', atMs, endedMs: context.nowMs, message }
}

export function errorOfBug(error: Error): RunError {
  if (error instanceof KeyConflict)
    return { code: INPUT_CHANGED, message: error.message, step: error.step }
  const causes = causesInRun(error)
  const message = shorten(`${error?.name}: ${error?.message}`, MAX_MESSAGE_LENGTH)
  return { message, stack: causes[0]?.stack ?? '', causes }
}

export function errorOfFault({ step, error: { code, message, causes } }: Fault): RunError {
  if (code === INPUT_CHANGED) return { code, message, step }
  const { name, stack } = causes?.[0] ?? {}
  const hasName = name !== undefined && name !== message
  return { message: hasName ? `${name}: ${message}` : message, step, stack, causes }
}

/**
 * Matches the directory in a stack frame. A run stores its error, so with the directory of a local
 * file, the same seed would give another simulation in another copy of the project.
 */
const DIRECTORY = /([( ])(?:file:\/\/)?\/.*\//

export const causesInRun = (error: unknown): Cause[] => causesOf(error, { stackOf: userFrames })

/**
 * Returns the stack frames of the user's code, without the workflow library's frames or those below
 * them.
 */
function userFrames(error: unknown): string {
  const stack = hasProperties(error) ? error.stack : undefined
  const frames = `${stack ?? ''}`.split('\n').filter((frame) => /^( {4})?at /.test(frame))
  const end = frames.findIndex((frame) => /RunFlow\.main|#advance|#proceed/.test(frame))
  const own = frames.slice(0, end < 0 ? undefined : end)
  return own
    .filter((frame) => /\d\)?$/.test(frame))
    .map((frame) => (frame.includes(DEPLOYED_ROOT) ? frame : frame.replace(DIRECTORY, '$1')))
    .join('\n')
}
