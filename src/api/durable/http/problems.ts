/** The errors of the actors' HTTP API, as problem details (RFC 9457). */

import { STATUS_CODES } from 'node:http'
import { MAX_INPUT_BYTES } from '../../../core/durable/limits.ts'
import { NO_RESPONSE_MEMORY } from '../../../rpc/grpc/large-response.ts'
import { Code, type CodeNumber, type Status } from '../../../rpc/grpc/status.ts'
import type { HttpResponse } from '../../../rpc/http.ts'
import type { ActorException } from '../../../rpc/proto/plasma/v1/actors.ts'
import { statusOf } from '../status.ts'

/** By the code that clients see. An `ApplicationError` has 422. */
export const HTTP_STATUSES = {
  invalid: 400,
  unauthenticated: 401,
  denied: 403,
  'not-found': 404,
  'fell-behind': 410,
  'key-reused': 422,
  overloaded: 429,
  threw: 500,
  incompatible: 500,
  disabled: 501,
  unavailable: 503,
  undetermined: 504,
  'no-space': 507,
}

type ProblemCode = keyof typeof HTTP_STATUSES

export interface Problem {
  readonly title: string | undefined
  readonly status: number
  readonly code: ProblemCode
  readonly detail: string
  readonly thrown?: { readonly name: string; readonly message: string; readonly code?: string }
  /** The `data` of `thrown`, as JSON text. */
  readonly data?: string
}

/** For the statuses that do not come from the service. After any other, the call may have run. */
const GATE_CODES: Partial<Record<CodeNumber, ProblemCode>> = {
  [Code.INVALID_ARGUMENT]: 'invalid',
  [Code.UNAUTHENTICATED]: 'unauthenticated',
  [Code.PERMISSION_DENIED]: 'denied',
  [Code.RESOURCE_EXHAUSTED]: 'overloaded',
  [Code.UNAVAILABLE]: 'unavailable',
}

const HEADERS: Partial<Record<ProblemCode, Record<string, string>>> = {
  unauthenticated: { 'www-authenticate': 'Bearer' },
  overloaded: { 'retry-after': '1' },
  unavailable: { 'retry-after': '1' },
}

const REPEAT = 'repeating it is safe only if both requests have the same Idempotency-Key'

export const TOO_LARGE = statusOf('invalid', `the body must be at most ${MAX_INPUT_BYTES} bytes`)

export const problem = (
  code: ProblemCode,
  detail: string,
  status = HTTP_STATUSES[code],
): Problem => ({
  title: STATUS_CODES[status],
  status,
  code,
  detail,
})

export function problemOf(status: Status): Problem {
  // The gate words some errors for etcd's clients.
  const message = status.message.replace(/^etcdserver: /, '')
  const [, own, text = message] = /^actor: ([a-z-]+): (.*)$/s.exec(message) ?? []
  const isLost = status.message === NO_RESPONSE_MEMORY.message
  const code = (own as ProblemCode) ?? ((!isLost && GATE_CODES[status.code]) || 'undetermined')
  if (code === 'undetermined') return problem(code, `${text}; ${REPEAT}`)
  return problem(code, text, status === TOO_LARGE ? 413 : undefined)
}

export function thrownProblem({ name, message, code, data }: ActorException): Problem {
  if (code === '') return { ...problem('threw', message), thrown: { name, message } }
  return { ...problem('threw', message, 422), thrown: { name, message, code }, data }
}

/** As JSON text. */
export function problemText({ thrown, data, ...details }: Problem): string {
  const text = JSON.stringify({ ...details, thrown })
  return data ? `${text.slice(0, -2)},"data":${data}}}` : text
}

export const problemResponse = (details: Problem, headers: object): HttpResponse => ({
  status: details.status,
  type: 'application/problem+json',
  body: `${problemText(details)}\n`,
  headers: { ...HEADERS[details.code], ...headers },
})
