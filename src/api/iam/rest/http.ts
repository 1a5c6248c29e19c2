/** Translates between HTTP and gRPC: requests, call metadata and errors. */

import { isUtf8 } from 'node:buffer'
import type { IncomingMessage } from 'node:http'
import { jsonMembers } from '../../../base/json-members.ts'
import { InvalidField } from '../../../formats/iam/fields.ts'
import type { InterceptedCall } from '../../../rpc/grpc/interceptor.ts'
import type { Call } from '../../../rpc/grpc/service.ts'
import { Code, type CodeNumber, type Status } from '../../../rpc/grpc/status.ts'
import {
  type HttpRequest,
  type HttpResponse,
  json,
  PRIVATE_HEADERS,
  readBody,
} from '../../../rpc/http.ts'
import type { JsonFields } from '../../../rpc/message-json.ts'
import { SocketPeer } from '../../../rpc/transport.ts'

export interface RestRequest {
  /** The text matched by the route's `*`, or empty. */
  readonly id: string
  readonly query: JsonFields
  readonly body: JsonFields
  /** From `If-Match`; undefined matches any revision. */
  readonly revision: string | undefined
}

/** Throws `InvalidField`. */
export async function parseRestRequest(
  { url, request }: HttpRequest,
  id: string,
  maxBytes: number,
): Promise<RestRequest> {
  const match = request.headers['if-match'] ?? '*'
  const [, revision] = /^"(\d+)"$/.exec(match) ?? []
  if (revision === undefined && match !== '*') {
    throw new InvalidField('If-Match', 'must be an ETag such as "17"')
  }
  const query = queryOf(url)
  return {
    id: percentDecode('id', id),
    query,
    body: await readJsonBody(request, maxBytes),
    revision,
  }
}

function queryOf({ search, searchParams }: URL): JsonFields {
  // `searchParams` replaces bytes that are not UTF-8.
  percentDecode('query', search)
  for (const name of searchParams.keys()) {
    if (searchParams.getAll(name).length > 1) throw new InvalidField(name, 'appears twice')
  }
  return Object.fromEntries(searchParams)
}

function percentDecode(field: string, text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    throw new InvalidField(field, 'has invalid percent-encoding')
  }
}

async function readJsonBody(request: IncomingMessage, maxBytes: number): Promise<JsonFields> {
  const body = await readBody(request, maxBytes)
  if (body === undefined) throw new InvalidField('body', `must be at most ${maxBytes} bytes`)
  if (body.length === 0) return {}
  // Prevents CSRF: browsers send this type cross-origin only after a preflight request.
  if (!/^application\/json\b/i.test(request.headers['content-type'] ?? '')) {
    throw new InvalidField('Content-Type', 'must be application/json')
  }
  if (!isUtf8(body)) throw new InvalidField('body', 'is not valid UTF-8')
  const text = body.toString('utf8')
  const value = parseJson(text)
  for (const { name, isDuplicate } of jsonMembers(text)) {
    if (isDuplicate) throw new InvalidField(name, 'appears twice')
  }
  if (typeof value === 'object' && value !== null && !Array.isArray(value))
    return value as JsonFields
  throw new InvalidField('body', 'must be a JSON object')
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch (error) {
    throw new InvalidField(
      'body',
      `is not valid JSON: ${error instanceof Error ? error.message : error}`,
    )
  }
}

/** Presents an HTTP request to the gate as a call, with its headers as metadata. */
export const toGateCall = (
  request: IncomingMessage,
  method: InterceptedCall['method'],
  requestBytes: number,
): InterceptedCall & Call => ({
  method,
  fields: fieldsOf(request),
  peer: new SocketPeer(request.socket),
  caller: undefined,
  trace: undefined,
  requestBytes,
  reserve: () => true,
})

/** Omits repeated headers. */
const fieldsOf = ({ headers }: IncomingMessage): Readonly<Record<string, string>> =>
  Object.fromEntries(
    Object.entries(headers).flatMap(([name, value]) =>
      typeof value === 'string' ? [[name, value]] : [],
    ),
  )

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
const CODE_NAMES = new Map(Object.entries(Code).map(([name, code]) => [code, name]))

/** Matches `iam: REASON: [FIELD: ]message`. */
const IAM_ERROR = /^iam: ([a-z-]+): (?:([\w.[\]-]+): )?(.*)$/s
/** Field path prefixes that a route added and the client did not send. */
const WRAPPED = /^(?:operations\[0\]\.?(?:(?:create|update|delete)\.?)?|filter\.)/

/** Converts a gRPC status to an HTTP error whose body has the reason and field as JSON members. */
export function errorResponse({ code, message }: Status, isWrapped = false): HttpResponse {
  const [, reason, path = '', text = message] = IAM_ERROR.exec(message) ?? []
  const field = isWrapped ? path.replace(WRAPPED, '') : path
  // A revision mismatch is the client's own failed precondition.
  const isStale = code === Code.ABORTED && field.endsWith('revision')
  const status = isStale ? 412 : (STATUSES[code] ?? 500)
  const error = {
    code: CODE_NAMES.get(code),
    ...(reason !== undefined && { reason }),
    ...(field !== '' && { field }),
    message: text,
  }
  const challenge = status === 401 ? { 'www-authenticate': 'Bearer' } : {}
  return { ...json(status, { error }), headers: { ...PRIVATE_HEADERS, ...challenge } }
}
