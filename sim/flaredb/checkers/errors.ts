/**
 * Checks that a call fails if it must, and otherwise only with an error that the documents allow in
 * its situation.
 */

import type { Violation } from '../../engine/report.ts'
import {
  type Failure,
  type FlareCall,
  failuresOf,
  isFailure,
  msOf,
  type NamespaceCall,
  resultOf,
  UNAVAILABLE,
  type WatchCall,
} from '../workload/history.ts'
import { CLOCK_SKEW_MS } from './eventual.ts'
import { type Context, finding } from './findings.ts'
import { END_OF_TIME } from './ledger.ts'

/** Other checkers decide whether these are true. */
const OF_WRITES = ['version-mismatch', 'conflict', 'exists', 'rolled-back', 'session-expired']
/** Regions change by themselves, so a request about one may no longer make sense. */
const OF_ADMINISTRATION = ['busy', 'invalid', 'not-found', 'exists']

export function checkErrors(context: Context): Violation[] {
  const changes = context.calls.filter((call) => call.type === 'namespace')
  return context.calls.flatMap((call) => {
    const namespaces = namespacesOf(call)
    const earlier = changes.filter(
      ({ namespace, invokeUs }) =>
        namespaces.includes(namespace) && invokeUs <= (call.returnUs ?? Infinity),
    )
    const wrong = failuresOf(call).find((failure) => !isAllowed(context, call, failure, earlier))
    const problem = wrong
      ? `must not fail as ${wrong.reason}: ${wrong.text}`
      : problemOfSuccess(call, earlier)
    return problem === undefined ? [] : [finding('error', call, problem)]
  })
}

function namespacesOf(call: FlareCall): string[] {
  if (call.type === 'write') return call.mutations.map(({ namespace }) => namespace)
  return 'namespace' in call ? [call.namespace] : []
}

const modeOf = (call: FlareCall) =>
  'mode' in call && call.type !== 'namespace' ? call.mode : 'strong'

/** `earlier` are the changes of the call's namespaces that had begun when it returned. */
function problemOfSuccess(call: FlareCall, earlier: readonly NamespaceCall[]): string | undefined {
  if (call.outcome === undefined || failuresOf(call).length > 0) return undefined
  if (call.type === 'other')
    return call.mustFail ? `must fail as ${call.mustFail}, but succeeded` : resultOf(call)?.problem
  const hasKeys = call.type === 'write' || (call.type === 'read' && call.keys !== undefined)
  const isNeverEventual = !earlier.some(({ mode }) => mode === 'eventual')
  return hasKeys && modeOf(call) === 'eventual' && isNeverEventual
    ? 'succeeded in a strong namespace'
    : undefined
}

function isAllowed(
  context: Context,
  call: FlareCall,
  { reason }: Failure,
  earlier: readonly NamespaceCall[],
): boolean {
  const wasChanged = (action: NamespaceCall['action']): boolean =>
    earlier.some((change) => change.action === action)
  const wasReset = namespacesOf(call).some(
    (namespace) => context.ledger.lossesOf(namespace).length > 0,
  )
  // The outcome of a write may be gone with a dropped namespace, and that of a repeated commit with
  // a change of mode or a collection.
  const mayBeForgotten =
    wasChanged('drop') ||
    (call.method === 'Txn.Commit' && (wasChanged('set-mode') || isTooOld(context, call, earlier)))
  const isUndisturbed = (call.returnUs ?? Infinity) < context.disturbedFromUs
  if (reason === 'undetermined' && isUndisturbed && !mayBeForgotten)
    return mayBeInterrupted(context, call)
  if (reason === 'locked' && ['put', 'batch', 'get'].includes(call.method))
    return mayBeInterrupted(context, call, LAST_LOCK_WAIT_US)
  if (UNAVAILABLE.includes(reason)) return true
  if (call.type === 'other' && call.mustFail)
    return reason === call.mustFail || reason === 'namespace-mode' || reason === 'not-found'
  if (call.type === 'other' || call.type === 'namespace') return OF_ADMINISTRATION.includes(reason)
  // The start of an attempt also ends with whatever ends the transaction before its next attempt.
  if (call.type === 'timestamps') return call.method === 'transact' && reason !== 'exception'
  switch (reason) {
    case 'invalid':
      // A replica refuses to write after a version that is far ahead of its clock.
      if (call.type === 'write')
        return !!call.after && (context.clockErrorMs ?? Infinity) > CLOCK_SKEW_MS
      return call.type === 'watch' && call.range.to !== '' && call.range.from >= call.range.to
    case 'partly-deleted':
      return call.type === 'delete-range'
    case 'not-found':
      return wasChanged('drop') || wasReset
    case 'namespace-mode':
      return earlier.some(({ mode }) => mode === 'eventual') || modeOf(call) === 'eventual'
    case 'quota':
      return (
        wasChanged('limit') &&
        call.type === 'write' &&
        call.mutations.some(({ action }) => action === 'put')
      )
    case 'too-old':
      return (
        wasChanged('set-mode') || wasChanged('drop') || wasReset || isTooOld(context, call, earlier)
      )
    default:
      return call.type === 'write' && OF_WRITES.includes(reason)
  }
}

/**
 * Without faults, a write is undetermined only if its client has stopped waiting: at its deadline,
 * or because it was closed.
 */
function mayBeInterrupted({ calls }: Context, call: FlareCall, slackUs = 1000): boolean {
  const { client, invokeUs, returnUs = Infinity } = call
  const isClosing = (other: FlareCall): boolean =>
    other.client === client &&
    other.method === 'close' &&
    invokeUs <= other.invokeUs &&
    other.invokeUs <= returnUs
  return isAtDeadline(call, slackUs) || calls.some(isClosing)
}

/**
 * A server may keep half of the time for sending its response. It also gives up if the pause before
 * its next attempt would pass its deadline, and those pauses double, so that can happen after half
 * of the rest. Its timers count whole milliseconds.
 */
const isAtDeadline = (
  { invokeUs, returnUs = Infinity, timeoutMs = 0 }: FlareCall,
  slackUs: number,
): boolean => returnUs - invokeUs + slackUs >= (timeoutMs * 1000) / 4

/** A server does not begin to wait for a lock if so little time is left. */
const LAST_LOCK_WAIT_US = 200_000

/**
 * Whether the oldest timestamp that the call needs may be below the safe point, or from before its
 * namespace was created.
 */
function isTooOld(context: Context, call: FlareCall, earlier: readonly NamespaceCall[]): boolean {
  const { bounds, keepVersionsMs } = context
  const last = call.type === 'watch' ? call.batches.at(-1) : undefined
  const given =
    call.type === 'watch'
      ? (last?.resolved ?? call.since)
      : call.type === 'write'
        ? call.startTs
        : 'at' in call
          ? call.at
          : undefined
  const oldest = given ?? bounds.before(call)
  const now = bounds.after(call)
  if (
    earlier.some(
      (change) =>
        change.action === 'create' && (isFailure(change.outcome) || oldest < bounds.after(change)),
    )
  )
    return true
  const isHeld = call.type === 'watch' && isProtected(context, call)
  return !isHeld && (now === END_OF_TIME || msOf(now) - msOf(oldest) >= keepVersionsMs)
}

/**
 * Whether the watch asked to hold back the safe point while its position was still young, and has
 * never been silent for long since.
 */
function isProtected(
  { bounds, keepVersionsMs, clockErrorMs }: Context,
  { batches, holdMs, returnUs = 0 }: WatchCall,
): boolean {
  const isYoung = ({ atUs, resolved }: WatchCall['batches'][number]): boolean =>
    msOf(bounds.after({ returnUs: atUs })) - msOf(resolved) < keepVersionsMs / 2
  const first = batches.findIndex(isYoung)
  const timesUs = [...batches.slice(first).map(({ atUs }) => atUs), returnUs]
  const isSteady = timesUs.every((atUs, i) => atUs - (timesUs[i - 1] ?? atUs) < (holdMs * 1000) / 4)
  return clockErrorMs !== undefined && first >= 0 && isSteady
}
