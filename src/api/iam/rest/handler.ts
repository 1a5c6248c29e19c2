/** Serves IAM's API as JSON over HTTP, through the same gate and handlers as gRPC. */

import type { IncomingMessage } from 'node:http'
import { InvalidField } from '../../../formats/iam/fields.ts'
import { PREFIX_BYTES } from '../../../rpc/grpc/framing.ts'
import type { Method, UnaryHandler } from '../../../rpc/grpc/service.ts'
import { Code, Status } from '../../../rpc/grpc/status.ts'
import {
  type HttpHandler,
  type HttpResponse,
  type HttpRoutes,
  json,
  PRIVATE_HEADERS,
} from '../../../rpc/http.ts'
import type { JsonFields } from '../../../rpc/message-json.ts'
import type { Gate } from '../../access/gate.ts'
import { invalid } from '../handler-support.ts'
import { errorResponse, parseRestRequest, toGateCall } from './http.ts'
import { ROUTES, type Route } from './routes.ts'

/** The JSON form of `ListAuditResponse`. */
interface AuditPage {
  readonly node: string
  readonly records: readonly JsonFields[]
  /** The sequence numbers of unreadable records. */
  readonly damaged: readonly string[]
  readonly next: string
}

/**
 * Streams audit records as JSON lines. Each page is authorized again, so losing the permission
 * stops an export. A failed page throws, which aborts the response instead of ending it normally.
 */
export async function* auditLines(
  first: JsonFields,
  read: (from: string) => Promise<JsonFields | Status>,
): AsyncGenerator<string, void, void> {
  for (let response: JsonFields | Status = first; ; ) {
    if (response instanceof Status) throw new Error(response.message)
    const { node, records, damaged, next } = response as unknown as AuditPage
    const lines = [
      ...records.map((record) => ({ node, ...record })),
      ...damaged.map((number) => ({ node, number, damaged: true })),
    ]
    // Yield empty pages too, because a disconnected client is only noticed here.
    yield lines.map((line) => `${JSON.stringify(line)}\n`).join('')
    if (next === '0') return
    response = await read(next)
  }
}

export const REST_PREFIX = '/v1/iam/'

export interface RestDeps {
  readonly gate: Gate
  readonly services: readonly (readonly Method[])[]
  readonly maxRequestBytes: number
}

export function restRoutes({ gate, services, maxRequestBytes }: RestDeps): HttpRoutes {
  const methods = new Map(
    services.flat().map((method) => [`${method.service}/${method.name}`, method]),
  )
  const handle: HttpHandler = async (http) => {
    const path = http.url.pathname.slice(REST_PREFIX.length)
    const found = ROUTES.filter((route) => matchPath(route, path) !== undefined)
    const route = found.find(({ verb }) => verb === http.method)
    if (route === undefined) return noRouteResponse(found)
    const method = methods.get(route.rpc) as Method
    try {
      const parsed = await parseRestRequest(http, matchPath(route, path) as string, maxRequestBytes)
      const fields = route.request(parsed)
      const invoke = (extraFields = {}) =>
        invokeMethod(gate, method, { ...fields, ...extraFields }, http.request)
      const response = await invoke()
      if (response instanceof Status) return errorResponse(response, route.wraps)
      if (route.responseType !== 'lines') return jsonResponse(route, response)
      const body = auditLines(response, (from) => invoke({ from }))
      return { status: 200, type: 'application/x-ndjson', body, headers: PRIVATE_HEADERS }
    } catch (error) {
      if (!(error instanceof InvalidField)) throw error
      return errorResponse(invalid(error.field, error.message), route.wraps)
    }
  }
  return { [REST_PREFIX]: handle }
}

/** The text matched by the route's `*`, empty if it has none, or undefined if the path differs. */
function matchPath({ path }: Route, requestPath: string): string | undefined {
  if (!path.endsWith('*')) return requestPath === path ? '' : undefined
  const start = path.slice(0, -1)
  const id = requestPath.startsWith(start) ? requestPath.slice(start.length) : ''
  return id === '' ? undefined : id
}

function noRouteResponse(others: readonly Route[]): HttpResponse {
  if (others.length === 0) {
    return errorResponse(new Status(Code.NOT_FOUND, 'unknown path; see docs/reference/iam-rest.md'))
  }
  const allow = others.map(({ verb }) => verb).join(', ')
  const response = errorResponse(new Status(Code.UNIMPLEMENTED, `this path supports ${allow}`))
  return { ...response, status: 405, headers: { ...response.headers, allow } }
}

async function invokeMethod(
  gate: Gate,
  method: Method,
  fields: JsonFields,
  request: IncomingMessage,
): Promise<JsonFields | Status> {
  // Loaded lazily: it takes about 100 ms and most nodes never need it.
  const { InvalidJsonField, responseToJson, requestFromJson } = await import(
    '../../../rpc/message-json.ts'
  )
  let bytes: Uint8Array
  try {
    bytes = requestFromJson(method, fields)
  } catch (error) {
    throw error instanceof InvalidJsonField ? new InvalidField(error.field, error.message) : error
  }
  const message = method.decode(bytes)
  const gateCall = toGateCall(request, method, bytes.length)
  const rejection = await gate.admit(gateCall, message)
  if (rejection !== undefined) return rejection
  const { handler } = method.run as { readonly handler: UnaryHandler<unknown, unknown> }
  const response = await handler(message, gateCall)
  if (response instanceof Status) return response
  const frame = Buffer.concat([method.encode(response)].flat())
  return responseToJson(method, frame.subarray(PREFIX_BYTES))
}

function jsonResponse({ verb, responseType }: Route, response: JsonFields): HttpResponse {
  if (responseType === undefined) return { ...json(200, response), headers: PRIVATE_HEADERS }
  const { records = [response] } = response as { readonly records?: readonly JsonFields[] }
  const [record = {}] = records
  const headers = { ...PRIVATE_HEADERS, etag: `"${record.revision}"` }
  return { ...json(verb === 'POST' ? 201 : 200, record), headers }
}
