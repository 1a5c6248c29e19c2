/**
 * Runs one handler or timer. User code gets fresh copies of the state and the input, and everything that
 * it produces becomes JSON text at once, so it cannot reach the host's data.
 */

import type { Invocation, InvocationResult } from '../../core/durable/apply.ts'
import { checkAccess, checkStoredIam } from '../../core/durable/iam.ts'
import {
  abbreviate,
  MAX_NAME_LENGTH,
  MAX_REPLY_BYTES,
  MAX_STATE_BYTES,
} from '../../core/durable/limits.ts'
import type { ActorRecord } from '../../core/durable/record.ts'
import type { ActorErrorCode, RunUserCode } from '../../core/durable/types.ts'
import type { DurableActor } from './definition.ts'
import { HandlerContext, type HandlerServices } from './handler-context.ts'
import { checkState, loadState } from './state.ts'
import { boundedJson, parseInput, rejectPromise } from './values.ts'

/** Thrown by `runUserCode` for a handler that may not run at present. */
const SUSPENDED = 'HandlerSuspended'

export interface UserCode {
  readonly kinds: ReadonlyMap<string, DurableActor>
  readonly run: RunUserCode
}

/** Never throws. */
export function invoke(
  code: UserCode,
  invocation: Invocation,
  record: ActorRecord,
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
  try {
    return code.run({ kind, key, handler, input }, () =>
      run(actor, invocation, record, services, code.kinds),
    )
  } catch (error) {
    const { name, message } = describeError(error)
    return name === SUSPENDED ? rejected('incompatible', message) : { type: 'threw', name, message }
  }
}

function run(
  actor: DurableActor,
  invocation: Invocation,
  record: ActorRecord,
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
  let state: unknown
  try {
    state = loadState(actor, record)
  } catch (error) {
    const { message } = describeError(error)
    return rejected('incompatible', `the state of ${kind}/${key} cannot be loaded: ${message}`)
  }
  const context = new HandlerContext(actor, invocation, record.timers, services, kinds)
  try {
    const result = (method ?? actor.timers[handler])?.(
      state as never,
      input.value as never,
      context,
    )
    rejectPromise(name, result)
    const reply = source === 'call' ? boundedJson(result, 'reply', MAX_REPLY_BYTES) : ''
    if (context.isDeleted) {
      const { sends } = context.close()
      return { type: 'returned', reply, state: '', stateVersion: 0, timers: [], sends }
    }
    const text = boundedJson(state, 'state', MAX_STATE_BYTES)
    checkState(actor.state, state, `${name} left an invalid state`)
    return { type: 'returned', reply, state: text, stateVersion: actor.version, ...context.close() }
  } finally {
    context.close()
  }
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
