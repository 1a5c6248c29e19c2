/** The statuses of the membership service. Their messages have the form `membership: REASON: text`. */

import { Code, type CodeNumber, Status } from '../../rpc/grpc/status.ts'
import type { MembershipError } from './roster-client.ts'

/** Other errors are refusals, for which the state of the cluster must change first. */
const CODES: Partial<Record<MembershipError['code'], CodeNumber>> = {
  invalid: Code.INVALID_ARGUMENT,
  'not-found': Code.NOT_FOUND,
  'name-exists': Code.ALREADY_EXISTS,
  'peer-url-exists': Code.ALREADY_EXISTS,
}

export function statusOf({ code, message }: MembershipError): Status {
  // Clients retry after the first of these reasons, but not after the second.
  if (code === 'no-leader')
    return new Status(Code.UNAVAILABLE, `membership: unavailable: ${message}`)
  if (code === 'timeout') return new Status(Code.UNKNOWN, `membership: undetermined: ${message}`)
  return new Status(CODES[code] ?? Code.FAILED_PRECONDITION, `membership: ${code}: ${message}`)
}
