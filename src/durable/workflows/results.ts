/**
 * Handles the results of a workflow run's effects and requests. A value, or a failure that the
 * application has decided on, such as an `ApplicationError` or a limit on attempts, ends the step
 * and reaches the code. A failure that comes from a bug or an outage is a *fault*, which parks the
 * run until the step is repeated (`faults.ts`).
 */

import { type Effect, type Result, type ResultError, resultHandler, z } from 'plasma-cluster/actors'
import { backoffMs } from '../../base/backoff.ts'
import { advance } from './driver.ts'
import { endsEffect } from './journal.ts'
import { lostWorkersDelayMs, parkedDelayMs, scheduleReview } from './parking.ts'
import type { Settings } from './settings.ts'
import {
  decodeTicket,
  type EncodedTicket,
  encodedTicket,
  isLive,
  ON_PERMIT,
  ON_REPLY,
  ON_RUN,
  onEffect,
  type RunContext,
  type RunState,
} from './state.ts'
import type { RunOutcome } from './status.ts'
import { SupersededSteps } from './superseded-steps.ts'
import { type Stored, unwrapOutput } from './values.ts'

type StepResult = Result<unknown, EncodedTicket>
type Verdict =
  | Stored
  | { readonly error: ResultError; readonly isLaterAttempt?: true }
  | FaultVerdict

interface FaultVerdict {
  readonly fault: ResultError
  /**
   * The delay before the next attempt, without jitter. Infinite if the step waits for an operator
   * or a deployment.
   */
  readonly delayMs?: number
  /** True if the effect was given up because its workers kept dying. */
  readonly hasLostWorkers?: true
}

/** The names of the causes with which a host ends an effect whose own code has not failed. */
const HOST_CAUSES = ['HandlerUnavailable', 'AttemptsLost']

export function resultHandlersOf(workflow: Settings): Record<string, unknown> {
  const handlerFor = (source: Effect | z.ZodType, judge: (result: StepResult) => Verdict) =>
    resultHandler(
      source,
      encodedTicket,
      (state: RunState, result: StepResult, context: RunContext) =>
        onResult(workflow, state, context, result, judge),
    )
  const ofEffects = [...workflow.effects].map(([effect, copy]) => [
    onEffect(effect),
    handlerFor(copy, (result) => judgeEffect(effect, result)),
  ])
  return {
    [ON_REPLY]: handlerFor(z.unknown(), judgeReply),
    [ON_PERMIT]: handlerFor(z.unknown(), (result) =>
      result.ok ? { value: undefined } : { fault: result.error },
    ),
    [ON_RUN]: handlerFor(z.unknown(), judgeRun),
    ...Object.fromEntries(ofEffects),
  }
}

function onResult(
  workflow: Settings,
  state: RunState,
  context: RunContext,
  result: StepResult,
  judge: (result: StepResult) => Verdict,
): void {
  const { id: task, data, retries = 0, failures, key } = result
  const { journal, step: id, purpose, deployment, retryNumber = 0 } = decodeTicket(data)
  const isStopped = !result.ok && result.error.reason === 'cancelled'
  if (journal !== state.journal) return
  const isSuperseded = () =>
    retryNumber < (state.tries ?? 0) &&
    SupersededSteps.read(state, context)?.isSuperseded(id, retryNumber)
  const isIgnored = !isLive(state) || isStopped || isSuperseded()
  // Unless the journal records that the effect is over, a repetition or a retry may resume it.
  if (isIgnored || (!result.ok && !endsEffect(result))) context.keepSaved()
  if (isIgnored) return
  const { faults } = context.collections
  const earlier = faults.count() > 0 ? faults.get(task) : undefined
  const newRetries = retries - (earlier?.retries ?? 0)
  if (newRetries > 0) state.retries = (state.retries ?? 0) + newRetries
  // In these cases `not-started` is a fault, because a bug may also have held up the message that
  // starts the awaited run.
  const mayBeDue = earlier !== undefined || purpose === 'own-run'
  const isConsequence = mayBeDue && !result.ok && result.error.code === 'not-started'
  const verdict: Verdict = isConsequence ? { fault: result.error } : judge(result)
  if ('fault' in verdict) {
    const dueMs = nextAttemptMs(verdict, state, context)
    faults.put(task, { step: id, error: verdict.fault, retries, failures, key, deployment, dueMs })
    advance(workflow, state, context)
    if (state.status === 'parked') scheduleReview(state, context, dueMs)
    return
  }
  if (earlier !== undefined) faults.delete(task)
  advance(workflow, state, context, { entry: 'end', id, atMs: context.nowMs, ...verdict })
}

/**
 * Returns the time at which to repeat a faulted step, or undefined if it waits for an operator or a
 * deployment. Jitter takes off up to half of an effect's backoff, as it did before the run was
 * parked.
 */
function nextAttemptMs(verdict: FaultVerdict, state: RunState, { nowMs, random }: RunContext) {
  const delayMs = verdict.hasLostWorkers ? lostWorkersDelayMs(state, nowMs) : verdict.delayMs
  if (delayMs === Infinity) return undefined
  if (delayMs === undefined) return nowMs + parkedDelayMs(state, nowMs)
  return nowMs + Math.ceil(delayMs * (1 - random() / 2))
}

function judgeEffect(effect: Effect, result: StepResult): Verdict {
  const { purpose } = decodeTicket(result.data)
  if (result.ok) return unwrapOutput(result.value) ?? { given: result.value }
  const { error, retries = 0 } = result
  if (error.code !== undefined) return retries > 0 ? { error, isLaterAttempt: true } : { error }
  // The same code would only repeat work that is done.
  if (error.reason === 'invalid-output') return { fault: error, delayMs: Infinity }
  if (result.failures !== undefined) return { fault: error, hasLostWorkers: true }
  if (HOST_CAUSES.includes(error.causes?.[0]?.name ?? '')) return { fault: error }
  const { attempts, backoffMs: firstMs, maxBackoffMs } = effect.retry
  const isExhausted = effect.limitsAttempts && retries + 1 >= attempts
  // Nothing would undo a compensation that gave up.
  if (isExhausted && purpose !== 'undo') return { error }
  return { fault: error, delayMs: backoffMs(firstMs, maxBackoffMs, retries) }
}

function judgeReply(result: StepResult): Verdict {
  if (result.ok) return { value: result.value }
  const { error } = result
  // An error that the receiver has chosen to reply with is undetermined, and another request would
  // be applied again.
  const isBug = error.reason === 'threw' && error.code === undefined && !error.isUndetermined
  return isBug ? { fault: error } : { error }
}

function judgeRun(result: StepResult): Verdict {
  if (!result.ok) return judgeReply(result)
  const outcome = result.value as RunOutcome
  if (outcome.status === 'completed') return { value: outcome.value }
  const { code = 'threw', message, data, causes } = outcome.error
  // A cancelled child has done part of its work, and may have undone it.
  const isUndetermined = outcome.status === 'cancelled' || outcome.error.isUndetermined === true
  return {
    error: { reason: 'threw', code, message, data, isUndetermined, ...(causes && { causes }) },
  }
}
