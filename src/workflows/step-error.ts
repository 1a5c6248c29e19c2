/** The errors that a workflow is expected to meet. Any other is a bug. */

import { ApplicationError, type ResultError } from 'plasma-cluster/actors'

/** A step has failed or was cancelled. Its `code` is that of the `ApplicationError` behind it, or else the `reason`. */
export class StepError extends ApplicationError {
  override readonly name = 'StepError'
  /** The ID of the step. */
  readonly step: string
  readonly reason: ResultError['reason']
  /** The work may have been done, or may still be done. */
  readonly isUndetermined: boolean

  constructor(step: string, { reason, code, message, data, isUndetermined }: ResultError) {
    super(code ?? reason, message, data)
    this.step = step
    this.reason = reason
    this.isUndetermined = isUndetermined
  }
}

export const isExpected = (error: unknown): error is ApplicationError =>
  (error as ApplicationError | undefined)?.isApplicationError === true
