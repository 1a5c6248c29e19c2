/** The exception with which users' code refuses on purpose. */

/**
 * A deliberate refusal, such as a declined card. The caller gets its code and data, and it is neither logged nor
 * retried. Thrown by the handler of a message or timer, it makes that a dead letter at once.
 */
export class ApplicationError extends Error {
  override readonly name: string = 'ApplicationError'
  /** An actor file may have its own copy of this class. */
  readonly isApplicationError = true
  /** 1 to 63 letters, digits, dots, hyphens or underscores, such as `out-of-stock`. */
  readonly code: string
  /** A JSON value of up to 16 KiB. */
  readonly data: unknown

  constructor(code: string, message = code, data?: unknown, options?: ErrorOptions) {
    super(message, options)
    this.code = code
    this.data = data
  }
}
