/** How a key gets a run: from a client, with a signal, or as a child. */

import { ApplicationError } from 'plasma-cluster/actors'
import { beginJournal, newId } from './driver.ts'
import type { Entry, Lineage } from './journal.ts'
import { keepForWaiters } from './outcome.ts'
import { retryChild } from './retry.ts'
import type { Settings } from './settings.ts'
import { describeUnread } from './signals.ts'
import type { Owner } from './state.ts'
import { isLive, nameOf, type RunContext, type RunState, runState } from './state.ts'
import type { StartOptions } from './types.ts'
import { hashOf, jsonOf, store } from './values.ts'

export interface Start {
  /** The input as it was sent, and what its schema has made of that. */
  readonly given: unknown
  readonly input: unknown
  /** The run's ID follows from it. Without it, that is random. */
  readonly id: string | undefined
  readonly lineage?: Lineage | undefined
  /** True if the start carries a signal. Its input then matters only if there is no run to take that. */
  readonly hasSignal?: boolean
}

/** Returns false if the key has such a run. The caller must advance a new one. */
export function start(
  workflow: Settings,
  state: RunState,
  context: RunContext,
  request: Start,
  reuse: StartOptions['reuse'] = 'never',
): boolean {
  const isReplaceable = reuse === 'always' || (reuse !== 'never' && state.status !== 'completed')
  if (state.status === 'none' || (!isLive(state) && isReplaceable)) {
    beginRun(workflow, state, context, request)
    return true
  }
  if (request.hasSignal && isLive(state)) return false
  // A deployment may have changed what the schema makes of the same input.
  const known = [state.inputHash, state.givenHash]
  if (hashesOf(request).some((hash) => known.includes(hash))) return false
  const text = `${nameOf(context.self)} was started with another input; use a new key for each run`
  throw new ApplicationError('already-started', text)
}

/** The caller must advance it. */
export function startChild(
  workflow: Settings,
  state: RunState,
  context: RunContext,
  request: Start,
  owner: Owner,
): void {
  const isOwn = state.owner?.run === owner.run && nameOf(state.owner) === nameOf(owner)
  const old = isOwn ? state.owner : undefined
  const isOfEarlierRound = old !== undefined && old.journal !== owner.journal
  // A forced recovery can make the parent begin its step again.
  const isOfSameStep = !isOfEarlierRound && old?.step === owner.step
  // The parent's retry has given the step a new key.
  const isRenewed = isOfSameStep && state.origin !== originOf(request, context)
  if (isRenewed && isLive(state)) throw new Error(`${nameOf(context.self)} has yet to end its run`)
  if (state.status === 'none' || isRenewed || (isOfEarlierRound && !isLive(state)))
    beginRun(workflow, state, context, request)
  else if (!isOfSameStep) {
    const fix = 'leave out the key, or wait for that run with flow.result'
    throw new ApplicationError(
      'already-started',
      `${nameOf(context.self)} has a run already; ${fix}`,
    )
  } else if (
    owner.tries !== old?.tries &&
    (state.status === 'failed' || state.status === 'cancelled')
  )
    retryChild(workflow, state, context)
  state.owner = owner
}

/** Several keys may be started with one name, as by a schedule. */
const originOf = ({ id }: Start, { self }: RunContext): string | undefined =>
  id === undefined ? undefined : hashOf([nameOf(self), id])

function beginRun(workflow: Settings, state: RunState, context: RunContext, request: Start): void {
  const { given, input, lineage } = request
  const origin = originOf(request, context)
  // It must differ from the run that it replaces.
  const journal =
    origin && origin === state.origin ? hashOf([origin, state.id]) : (origin ?? newId(context))
  const note = state.status === 'none' ? undefined : forget(state, context)
  const [inputHash, givenHash] = hashesOf(request)
  // Those that sent early signals wait for this run.
  const id = state.id || journal
  Object.assign(state, { status: 'running', id, startedMs: context.nowMs, inputHash, givenHash })
  Object.assign(state, { origin, startedBy: context.caller.user?.id, signalledMs: undefined })
  context.cancelTimer('expire')
  beginJournal(
    state,
    context,
    journal,
    { entry: 'input', ...store(workflow.input, given, input), lineage },
    note,
  )
}

/** Returns the note on the signals that go with it. */
function forget(state: RunState, context: RunContext): Entry | undefined {
  const message = state.unread && `${describeUnread(state.unread)}, in the run before`
  keepForWaiters(state, context)
  context.collections.signals.clear()
  if (state.planning)
    context.reply(
      state.planning.requester,
      new ApplicationError('running', 'another run has begun'),
    )
  for (const name of Object.keys(state)) Reflect.deleteProperty(state, name)
  Object.assign(state, runState.parse({}))
  return message === undefined ? undefined : { entry: 'unread', atMs: context.nowMs, message }
}

function hashesOf({ given, input }: Start): string[] {
  const text = jsonOf(input)
  if (text === undefined || text === jsonOf(given)) return [hashOf(given)]
  return [hashOf(input), hashOf(given)]
}
