/** The errors that a workflow is expected to meet. Any other is a bug. */

import { ApplicationError, type Cause, type ResultError } from 'plasma-cluster/actors'

/** A step has failed or was cancelled. Its `code` is that of the `ApplicationError` behind it, or else the `reason`. */
export class StepError extends ApplicationError {
  override readonly name = 'StepError'
  /** The ID of the step. */
  readonly step: string
  readonly reason: ResultError['reason']
  /** The work may have been done, or may still be done. */
  readonly isUndetermined: boolean

  /** What the effect or the handler has thrown, with its own `cause`. */
  declare readonly cause?: Cause & { readonly cause?: StepError['cause'] }

  constructor(step: string, { reason, code, message, data, isUndetermined, causes }: ResultError) {
    const cause = causes?.reduceRight<object | undefined>(
      (cause, each) => (cause ? { ...each, cause } : each),
      undefined,
    )
    super(code ?? reason, message, data, cause && { cause })
    this.step = step
    this.reason = reason
    this.isUndetermined = isUndetermined
  }
}

export const isExpected = (error: unknown): error is ApplicationError =>
  (error as ApplicationError | undefined)?.isApplicationError === true
