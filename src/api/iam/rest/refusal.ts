/** Why a request over HTTP fails: the status of gRPC as one of HTTP, and its text taken apart, so that a program finds the field. */

import { Code, type CodeNumber, type Status } from '../../../rpc/grpc/status.ts'
import { type Answer, json } from '../../../rpc/http/page.ts'
import { PRIVATE } from '../../../rpc/http/private.ts'

const STATUSES: Partial<Record<CodeNumber, number>> = {
  [Code.INVALID_ARGUMENT]: 400,
  [Code.UNAUTHENTICATED]: 401,
  [Code.PERMISSION_DENIED]: 403,
  [Code.NOT_FOUND]: 404,
  [Code.ALREADY_EXISTS]: 409,
  [Code.ABORTED]: 409,
  [Code.FAILED_PRECONDITION]: 409,
  [Code.RESOURCE_EXHAUSTED]: 429,
  [Code.UNIMPLEMENTED]: 501,
  [Code.UNAVAILABLE]: 503,
  [Code.DEADLINE_EXCEEDED]: 504,
}
const NAMES = new Map(Object.entries(Code).map(([name, code]) => [code, name]))

/** `iam: REASON: FIELD: sentence`, the field if there is one. */
const OWN = /^iam: ([a-z-]+): (?:([\w.[\]-]+): )?(.*)$/s
/** What routes wrap around that which a client sent: the one operation, the filter of a list. */
const WRAPPED = /^(?:operations\[0\]\.?(?:(?:create|update|delete)\.?)?|filter\.)/

export function refusal({ code, message }: Status, isWrapped = false): Answer {
  const [, reason, path = '', text = message] = OWN.exec(message) ?? []
  const field = isWrapped ? path.replace(WRAPPED, '') : path
  // That the record is another one by now was the client's own condition.
  const isStale = code === Code.ABORTED && field.endsWith('revision')
  const status = isStale ? 412 : (STATUSES[code] ?? 500)
  const error = {
    code: NAMES.get(code),
    ...(reason !== undefined && { reason }),
    ...(field !== '' && { field }),
    message: text,
  }
  const challenge = status === 401 ? { 'www-authenticate': 'Bearer' } : {}
  return { ...json(status, { error }), headers: { ...PRIVATE, ...challenge } }
}
