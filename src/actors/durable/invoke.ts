/**
 * Runs one handler or timer. Everything that user code produces is copied at once, so it cannot reach the
 * host's data.
 */

import type { Invocation, InvocationResult } from '../../core/durable/apply.ts'
import { checkAccess, checkStoredIam } from '../../core/durable/iam.ts'
import { abbreviate, MAX_NAME_LENGTH, MAX_REPLY_BYTES } from '../../core/durable/limits.ts'
import type { ActorRecord } from '../../core/durable/record.ts'
import type { ActorErrorCode, RunUserCode } from '../../core/durable/types.ts'
import type { ActiveActor } from './active-actor.ts'
import type { DurableActor } from './definition.ts'
import { HandlerContext, type HandlerServices } from './handler-context.ts'
import { LiveState } from './live-state.ts'
import { loadValue } from './state.ts'
import { boundedJson, parseInput, rejectPromise } from './values.ts'

export interface UserCode {
  readonly kinds: ReadonlyMap<string, DurableActor>
  readonly run: RunUserCode
}

export function isQuery({ kinds }: UserCode, kind: string, handler: string): boolean {
  const handlers = kinds.get(kind)?.handlers ?? {}
  return Object.hasOwn(handlers, handler) && 'isQuery' in (handlers[handler] as object)
}

/** Never throws. Unless the handler has returned, the state and the rows of `active` are unchanged. */
export function invoke(
  code: UserCode,
  invocation: Invocation,
  record: ActorRecord,
  active: ActiveActor,
  services: HandlerServices,
): InvocationResult {
  const { kind, key, handler, input, source, access } = invocation
  const actor = code.kinds.get(kind)
  if (actor === undefined) {
    const advice = 'export it from a file that the config of every node lists under "actors"'
    return rejected('not-found', `there is no actor kind ${kind}; ${advice}`)
  }
  const call = { actor: { kind, key }, handler, access }
  const problem =
    (source === 'call' ? checkAccess(actor, call, record) : undefined) ??
    checkStoredIam(kind, actor, record)
  if (problem !== undefined) return rejected(problem.code, problem.text)
  const functions = source === 'timer' ? actor.timers : actor.handlers
  if (!Object.hasOwn(functions, handler)) {
    const noun = source === 'timer' ? 'timer' : 'handler'
    const known = Object.keys(functions).join(', ') || 'none'
    return rejected('not-found', `${kind} has no ${noun} ${handler}; it has: ${known}`)
  }
  if (record.stateVersion > actor.version) {
    const versions = `version ${record.stateVersion}, but this node's code has version ${actor.version}`
    return rejected(
      'incompatible',
      `the state of ${kind}/${key} has ${versions}; deploy the newer code`,
    )
  }
  let result: InvocationResult
  try {
    result = code.run({ kind, key, handler, input }, () =>
      run(actor, invocation, { record, active }, services, code.kinds),
    )
  } catch (error) {
    result = { type: 'threw', ...describeError(error) }
  }
  // Whatever it did after a miss was based on a wrong answer.
  if (active.usedRows?.hasMissed) result = { type: 'missed' }
  if (result.type === 'returned') return result
  active.state?.rollback()
  active.usedRows?.rollback()
  return result
}

function run(
  actor: DurableActor,
  invocation: Invocation,
  { record, active }: { readonly record: ActorRecord; readonly active: ActiveActor },
  services: HandlerServices,
  kinds: UserCode['kinds'],
): InvocationResult {
  const { kind, key, handler, source } = invocation
  const name = `${kind}.${handler}`
  const method = source === 'timer' ? undefined : actor.handlers[handler]
  const input = method
    ? parseInput(name, method.input, invocation.input)
    : { value: invocation.input }
  if ('error' in input) return rejected('invalid', input.error)
  try {
    active.state ??= loadState(actor, record)
  } catch (error) {
    const { message } = describeError(error)
    return rejected('incompatible', `the state of ${kind}/${key} cannot be loaded: ${message}`)
  }
  const { state } = active
  const isQuery = method !== undefined && 'isQuery' in method
  const context = new HandlerContext(
    actor,
    invocation,
    { record, active, isQuery },
    services,
    kinds,
  )
  let reply = ''
  try {
    const code = method ?? actor.timers[handler]
    const result = code?.(state.begin(isQuery) as never, input.value as never, context)
    rejectPromise(name, result)
    state.endWrites()
    if (source === 'call') reply = boundedJson(result, 'reply', MAX_REPLY_BYTES)
  } catch (error) {
    if (context.close().incompatibility === undefined) throw error
  }
  const { sends, timers, collections, incompatibility, excess } = context.close()
  if (incompatibility !== undefined) {
    return rejected('incompatible', `in ${kind}/${key}, ${incompatibility}`)
  }
  if (excess !== undefined) throw excess
  const effects = { type: 'returned', reply, sends, collections } as const
  if (context.isDeleted) return { ...effects, stateVersion: 0, timers: [] }
  state.check(actor.state, `${name} left an invalid state`)
  return { ...effects, stateVersion: actor.version, timers }
}

function loadState(actor: DurableActor, { state, stateVersion }: ActorRecord): LiveState {
  const { state: schema, version, migrations } = actor
  const format = { name: 'state', schema, version, migrations }
  return new LiveState(loadValue(format, state || '{}', stateVersion || version), state)
}

function describeError(error: unknown): { name: string; message: string } {
  try {
    const { name, message } = error instanceof Error ? error : { name: 'Error', message: error }
    return { name: abbreviate(String(name), MAX_NAME_LENGTH), message: abbreviate(String(message)) }
  } catch {
    return { name: 'Error', message: 'the thrown value cannot be converted to a string' }
  }
}

const rejected = (code: ActorErrorCode, text: string): InvocationResult => ({
  type: 'rejected',
  code,
  text: abbreviate(text),
})
