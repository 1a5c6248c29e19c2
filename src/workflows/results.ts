/** The result handlers of a run. They tell a decision, which the code gets, from a fault, which parks the run. */

import { type Effect, type Result, type ResultError, resultHandler, z } from 'plasma-cluster/actors'
import { advance } from './driver.ts'
import type { Settings } from './settings.ts'
import {
  isLive,
  ON_PLACE,
  ON_REPLY,
  ON_RUN,
  onEffect,
  type RunContext,
  type RunState,
  type Ticket,
  ticket,
} from './state.ts'
import type { RunOutcome } from './status.ts'
import { Replacements } from './tries.ts'
import { type Stored, unwrapOutput } from './values.ts'

type StepResult = Result<unknown, Ticket>
type Verdict = Stored | { readonly error: ResultError } | { readonly fault: ResultError }

export function resultHandlersOf(workflow: Settings): Record<string, unknown> {
  const handlerFor = (source: Effect | z.ZodType, judge: (result: StepResult) => Verdict) =>
    resultHandler(source, ticket, (state: RunState, result: StepResult, context: RunContext) =>
      onResult(workflow, state, context, result, judge),
    )
  const ofEffects = [...workflow.effects].map(([effect, copy]) => [
    onEffect(effect),
    handlerFor(copy, (result) => judgeEffect(effect, result)),
  ])
  return {
    [ON_REPLY]: handlerFor(z.unknown(), judgeReply),
    [ON_PLACE]: handlerFor(z.unknown(), (result) =>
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
  const { id: task, data, retries = 0, key } = result
  const [journal, id, purpose, deployment, tries = 0] = data
  const isStopped = !result.ok && result.error.reason === 'cancelled'
  if (journal !== state.journal || !isLive(state) || isStopped) return
  if (tries < (state.tries ?? 0) && Replacements.read(state, context)?.has(id, tries)) return
  const { faults } = context.collections
  const earlier = faults.count() > 0 ? faults.get(task) : undefined
  const newRetries = retries - (earlier?.retries ?? 0)
  if (newRetries > 0) state.retries = (state.retries ?? 0) + newRetries
  // The message that would have started that run has met a bug too.
  const mayBeDue = earlier !== undefined || purpose === 'own-run'
  const isConsequence = mayBeDue && !result.ok && result.error.code === 'not-started'
  const verdict = isConsequence ? { fault: result.error } : judge(result)
  if ('fault' in verdict) {
    const { fault: error } = verdict
    // The work is done, so the same code would only do it again.
    const code = error.reason === 'invalid-output' && { deployment }
    faults.put(task, { step: id, error, retries, key, ...code })
    context.keepSaved()
    advance(workflow, state, context)
    return
  }
  if (earlier !== undefined) faults.delete(task)
  advance(workflow, state, context, { entry: 'end', id, atMs: context.nowMs, ...verdict })
}

function judgeEffect(effect: Effect, result: StepResult): Verdict {
  const [, , purpose] = result.data
  if (result.ok) return unwrapOutput(result.value) ?? { given: result.value }
  const { error, retries = 0 } = result
  if (error.code !== undefined) return { error }
  const hasRun =
    error.reason !== 'invalid-output' && error.causes?.[0]?.name !== 'HandlerUnavailable'
  const isExhausted = effect.limitsAttempts && retries + 1 >= effect.retry.attempts
  // Nothing would undo a compensation that gave up.
  return hasRun && isExhausted && purpose !== 'undo' ? { error } : { fault: error }
}

function judgeReply(result: StepResult): Verdict {
  if (result.ok) return { value: result.value }
  const { error } = result
  // An error that the receiver has chosen to reply with is undetermined, and another request would be applied again.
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
