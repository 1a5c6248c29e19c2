/** What end users may do with a run and see of it, whatever its `authorize` allows. */

import type { Operation } from 'plasma-cluster/actors'
import type { RunContext, RunState } from './state.ts'
import type { RunError } from './status.ts'
import { hashOf } from './values.ts'

type Run = Pick<RunState, 'status' | 'error' | 'startedMs'>

/** The codes of a step that has failed without an `ApplicationError`. */
const UNEXPECTED = ['threw', 'invalid-output']

/** Force skips the compensations, and steps have the inputs and results of effects. */
function needsPrincipal(operation: Operation): boolean {
  if (operation.type !== 'call') return false
  if (operation.name === 'cancel') return Object(operation.input).force === true
  return operation.name === 'resume' || operation.name === 'steps'
}

/** `result` tells nothing that `status` does not. */
const STATUS: Operation = { type: 'call', name: 'status', input: undefined }

const isResult = (operation: Operation): boolean =>
  operation.type === 'call' && operation.name === 'result'

type Authorize = (request: { readonly operation: Operation }) => boolean

export const forEndUsers =
  (authorize: Authorize): Authorize =>
  (request) =>
    !needsPrincipal(request.operation) &&
    authorize(isResult(request.operation) ? { ...request, operation: STATUS } : request)

const isUnexpected = ({ status, error }: Run): boolean =>
  status === 'parked' || UNEXPECTED.includes(error?.code ?? '')

const errorIdOf = ({ startedMs }: Run, { kind, key }: RunContext['self']): string =>
  hashOf([kind, key, startedMs])

/** The run's error as an end user gets it. */
export function errorForUser(run: Run, self: RunContext['self']): RunError | undefined {
  if (run.error === undefined) return undefined
  const { step: _, stack: __, ...error } = run.error
  if (!isUnexpected(run)) return error
  return { ...error, message: `an unexpected error has occurred (ID ${errorIdOf(run, self)})` }
}

/** Lets an operator find the exception behind that ID. */
export function logConcealed(run: Run, { self, log }: RunContext): void {
  if (!isUnexpected(run)) return
  const fields = { errorId: errorIdOf(run, self), error: run.error?.message }
  log.warn('a run has met an unexpected exception', fields)
}
