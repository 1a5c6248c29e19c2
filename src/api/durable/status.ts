/** The gRPC statuses of the actor service. Their messages have the form `actor: CODE: text`. */

import type { ActorErrorCode } from '../../core/durable/types.ts'
import { Code, type CodeNumber, Status } from '../../rpc/grpc/status.ts'

const CODES: Readonly<Record<ActorErrorCode | 'disabled', CodeNumber>> = {
  unavailable: Code.UNAVAILABLE,
  undetermined: Code.UNKNOWN,
  overloaded: Code.RESOURCE_EXHAUSTED,
  'no-space': Code.RESOURCE_EXHAUSTED,
  'not-found': Code.NOT_FOUND,
  invalid: Code.INVALID_ARGUMENT,
  incompatible: Code.FAILED_PRECONDITION,
  'session-expired': Code.FAILED_PRECONDITION,
  'key-reused': Code.ALREADY_EXISTS,
  'fell-behind': Code.OUT_OF_RANGE,
  denied: Code.PERMISSION_DENIED,
  disabled: Code.FAILED_PRECONDITION,
}

/** A text may quote the request, and clients accept only 8 KiB of metadata, percent-encoded. */
const MAX_TEXT_LENGTH = 600

export function statusOf(code: keyof typeof CODES, text: string): Status {
  const short = text.length > MAX_TEXT_LENGTH ? `${text.slice(0, MAX_TEXT_LENGTH)}…` : text
  return new Status(CODES[code], `actor: ${code}: ${short.toWellFormed()}`)
}
