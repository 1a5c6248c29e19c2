/** Compares the result of a scripted call with the one that its step expects. */

import { inspect, isDeepStrictEqual } from 'node:util'
import type { CallResult, ScriptedCall } from './schedule.ts'

export interface Observation {
  readonly result: CallResult
  readonly value?: unknown
  /** Why the call was not served. */
  readonly reason?: string
}

export const showValue = (value: unknown): string =>
  typeof value === 'string'
    ? JSON.stringify(value)
    : inspect(value, { breakLength: Infinity, depth: 5 })

/** Describes how a result differs from the expected one, if it does. */
export function mismatch(
  call: ScriptedCall,
  { result, value, reason }: Observation,
): string | undefined {
  const { client, request, returns } = call
  const expected = call.expect ?? (returns === undefined ? [result] : ['ok'])
  const subject = `the ${request.kind === 'actor' ? request.handler : request.kind} of ${client}`
  if (!expected.includes(result)) {
    const detail = reason ?? (value === undefined ? undefined : showValue(value))
    return `${subject} ended with ${result}${detail ? ` (${detail})` : ''}; expected ${expected.join(' or ')}`
  }
  if (result !== 'ok' || returns === undefined || isDeepStrictEqual(value, returns))
    return undefined
  return `${subject} returned ${showValue(value)}; expected ${showValue(returns)}`
}
