/** What the simulator knows of the actors that `defineWorkflow` makes. */

import type { DurableActor } from '../../src/actors/durable/definition.ts'
import type { Invocation, InvocationResult } from '../../src/core/durable/run.ts'

type Returned = Extract<InvocationResult, { type: 'returned' }>

export const isWorkflow = (definition: DurableActor | undefined): boolean =>
  definition?.role === 'workflow'

export const isContinuation = ({ source, handler }: Invocation): boolean =>
  source === 'timer' && handler === 'proceed'

export function withoutExpiry(result: Returned): Returned {
  const timers = result.record.timers.filter(({ name }) => name !== 'expire')
  return { ...result, record: { ...result.record, timers } }
}

/** The part of a run's state that its user knows. */
export function runSummary(state: unknown): object {
  const { status, waitingFor, value, error } = Object(state)
  if (error !== undefined) return { status, error: error.message }
  return status === 'completed' ? { status, value } : { status, waitingFor }
}
