/** Selects the few events of a recorded run that explain a violation. */

import { EXTERNAL } from '../../../src/runtime/placement.ts'
import type { Violation } from '../violation.ts'
import { type HistoryCall, keysOf } from './calls.ts'
import type { TraceEvent } from './types.ts'

const MAX_NAMED_CALLS = 4
const MAX_CALLS = 6
const MAX_MESSAGES = 16

/** The time up to which a run must be recorded to explain the violation. */
export function explainedUntilUs({ atUs, calls = [] }: Violation): number | undefined {
  if (atUs === undefined) return undefined
  return Math.max(atUs, ...calls.map((call) => call.returnUs ?? call.invokeUs))
}

/**
 * Returns the calls that a violation names, followed by the latest other calls on its keys. If it
 * names no keys, they are those in its message or else those of its calls.
 */
export function involvedCalls(
  violation: Violation,
  calls: readonly HistoryCall[],
  endUs: number,
): HistoryCall[] {
  const named = (violation.calls ?? [])
    .slice(0, MAX_NAMED_CALLS)
    .flatMap(
      (id) =>
        calls.find((call) => call.client === id.client && call.invokeUs === id.invokeUs) ?? [],
    )
  const earlier = calls.filter((call) => call.invokeUs <= endUs && !named.includes(call))
  const onKeys = (keys: Iterable<string>): HistoryCall[] => {
    const wanted = new Set(keys)
    return earlier.filter((call) => [...keysOf(call)].some((key) => wanted.has(key)))
  }
  const related = [
    onKeys(violation.keys ?? []),
    onKeys(wordsOf(violation)),
    onKeys(named.flatMap((call) => [...keysOf(call)])),
  ].find((found) => found.length > 0)
  return [...named, ...(related ?? []).reverse()].slice(0, MAX_CALLS)
}

const wordsOf = ({ message }: Violation): string[] => message.match(/[\w/-]*\w/g) ?? []

/**
 * Returns the IDs of the faults, the involved operations and the messages that led to the violation.
 * `operations` has the invoke and return of each involved call. An event's ID is its index.
 */
export function explain(
  violation: Violation,
  events: readonly TraceEvent[],
  operations: readonly (readonly number[])[],
): number[] {
  const named = operations.slice(0, violation.calls?.length ?? 0)
  // An invoke has no cause, and a cluster that does not recover shows only heartbeats.
  const ends = named.flatMap((ids) => ids.slice(1))
  if (ends.length === 0 && !violation.invariant.startsWith('liveness'))
    ends.push(...lastStep(violation, events, operations))
  const messages = ends.flatMap((end) =>
    causesOf(events, end).slice(0, Math.ceil(MAX_MESSAGES / ends.length)),
  )
  const faults = events.filter(({ type }) => type === 'fault').map(({ id }) => id)
  return [...new Set([...faults, ...operations.flat(), ...messages])].sort((a, b) => a - b)
}

/** The event at which a checker noticed a violation, or else the last involved return. */
function lastStep(
  violation: Violation,
  events: readonly TraceEvent[],
  operations: readonly (readonly number[])[],
): number[] {
  const { atUs } = violation
  if (atUs === undefined) return operations.flatMap((ids) => ids.slice(1)).slice(0, 1)
  const words = new Set([...wordsOf(violation), ...(violation.keys ?? [])])
  const inputs = events.filter((event) => event.actor !== undefined && event.atUs <= atUs)
  const onNode = inputs.filter(({ process }) => words.has(process))
  const candidates = onNode.length > 0 ? onNode : inputs
  const isNamed = ({ actor = '' }: TraceEvent): boolean =>
    words.has(actor) || actor.split('/').every((word) => words.has(word))
  const last =
    candidates.findLast(isNamed) ??
    candidates.findLast((event) => event.atUs === atUs && event.state !== undefined) ??
    candidates.findLast((event) => event.atUs === atUs || event.state !== undefined)
  return last ? [last.id] : []
}

/** Follows causes back to a client's call or a periodic timer, and skips an actor's internal steps. */
function causesOf(events: readonly TraceEvent[], end: number): number[] {
  const chain: number[] = []
  let event = events[end]
  while (event !== undefined && chain.length < MAX_MESSAGES) {
    const cause = event.cause === undefined ? undefined : events[event.cause]
    const isInternal =
      event.name === 'task' ||
      event.type === 'disk' ||
      (event.type === 'timer' && event.actor === EXTERNAL)
    if (event.id === end || !isInternal) chain.push(event.id)
    if (event.name === 'timer' && cause?.name === 'timer') break
    event = cause
  }
  return chain
}
