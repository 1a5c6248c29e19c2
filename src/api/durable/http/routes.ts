/** The actors' HTTP API, as routes of the JSON gateway. Inputs, replies and events pass through as JSON text. */

import { isUtf8 } from 'node:buffer'
import { must } from '../../../base/assert.ts'
import type { Bytes } from '../../../base/bytes.ts'
import { encodeFields } from '../../../rpc/grpc/service.ts'
import { Status } from '../../../rpc/grpc/status.ts'
import type { HttpResponse } from '../../../rpc/http.ts'
import type { JsonApi, JsonRoute, RoutedRequest } from '../../../rpc/json/route.ts'
import {
  ActorsDefinition,
  CallActorRequest,
  CallActorResponse,
  SubscribeActorRequest,
} from '../../../rpc/proto/plasma/v1/actors.ts'
import { decodeMessage } from '../../../rpc/protobuf.ts'
import type { HeaderFields } from '../../../rpc/transport.ts'
import { statusOf } from '../status.ts'
import { EventWriter } from './event-writer.ts'
import { type DescribedKind, openApiDocument } from './openapi.ts'
import { type OriginOptions, Origins, PREFLIGHT_HEADERS } from './origins.ts'
import {
  type Problem,
  problem,
  problemOf,
  problemResponse,
  TOO_LARGE,
  thrownProblem,
} from './problems.ts'

const EMPTY = Buffer.alloc(0)
const NO_SESSION = { session: EMPTY, sequence: 0n, ackedBelow: 0n }
const PATHS = 'use POST /v1/actors/KIND/KEY/HANDLER or GET /v1/actors/KIND/KEY/events'

const invalid = (text: string): Status => statusOf('invalid', text)

export function actorHttpApi(
  options: OriginOptions & { readonly definitions: readonly DescribedKind[] },
): JsonApi {
  const origins = new Origins(options)
  const fail = (details: Problem, headers: HeaderFields, more = {}): HttpResponse =>
    problemResponse(details, { ...origins.responseHeaders(headers), ...more })
  const succeed = (body: string, headers: HeaderFields, more = {}): HttpResponse => ({
    status: body === '' ? 204 : 200,
    type: 'application/json',
    body,
    headers: { ...origins.responseHeaders(headers), ...more },
  })
  const route = (verb: string, path: string, method: string, encode: Encode) =>
    ({
      verb,
      path,
      rpc: `${ActorsDefinition.fullName}/${method}`,
      body: 'whole',
      metadata: (headers) =>
        origins.check(headers) ??
        (headers.authorization === undefined ? {} : { authorization: headers.authorization }),
      request: (body, request) => (body instanceof Status ? TOO_LARGE : encode(request, body)),
      error: (status, headers) => fail(problemOf(status), headers),
    }) satisfies Omit<JsonRoute, 'response'>
  let document: string | undefined
  return {
    routes: [
      {
        ...route('POST', 'actors/*', 'Call', callRequest),
        response(message, { headers }) {
          const { reply, exception } = decodeMessage(CallActorResponse, message)
          return exception ? fail(thrownProblem(exception), headers) : succeed(reply, headers)
        },
      },
      {
        ...route('GET', 'actors/*/events', 'Subscribe', subscribeRequest),
        response: () => must<never>(undefined, 'a stream has no unary response'),
        writer: (http, _budget, onDrained) =>
          new EventWriter(http, origins.responseHeaders(http.fields), onDrained),
      },
      {
        // The call only admits the request.
        ...route('GET', 'openapi.json', 'ListKinds', () => EMPTY),
        response(_, { headers }) {
          document ??= JSON.stringify(openApiDocument(options.definitions, options.isOpen))
          return succeed(document, headers)
        },
      },
    ],
    pathOf: (target) => target.split('?', 1)[0] as string,
    noRoute(verbs, headers) {
      const rejection = origins.check(headers)
      const allow = verbs.join(', ')
      if (rejection !== undefined) return fail(problemOf(rejection), headers)
      if (headers[':method'] === 'OPTIONS')
        return succeed('', headers, { allow, ...PREFLIGHT_HEADERS })
      if (verbs.length === 0) return fail(problem('not-found', `unknown path; ${PATHS}`), headers)
      return fail(problem('invalid', `this path supports ${allow}`, 405), headers, { allow })
    },
  }
}

type Encode = (request: RoutedRequest, body: Buffer) => Bytes | Status

/** Any type of content is taken as JSON: the origin tells a page from a program. */
function callRequest({ id, headers }: RoutedRequest, body: Buffer): Bytes | Status {
  const parts = split(/^([^/]+)\/(.+)\/([^/]+)$/, id)
  if (parts instanceof Status) return parts
  const [kind = '', key = '', handler = ''] = parts
  if (!isUtf8(body)) return invalid('the body is not valid UTF-8')
  const idempotencyKey = idempotencyKeyOf(headers['idempotency-key'])
  if (idempotencyKey instanceof Status) return idempotencyKey
  const input = body.toString().trim()
  return encodeFields(CallActorRequest, {
    kind,
    key,
    handler,
    input,
    idempotencyKey,
    ...NO_SESSION,
  })
}

function subscribeRequest({ id, headers }: RoutedRequest): Bytes | Status {
  const parts = split(/^([^/]+)\/(.+)$/, id)
  if (parts instanceof Status) return parts
  const [kind = '', key = ''] = parts
  const query = new URLSearchParams(/\?.*/.exec(headers[':path'] ?? '')?.[0])
  const after = headers['last-event-id'] || query.get('after')
  if (after !== null && !/^\d{1,15}$/.test(after)) {
    return invalid('Last-Event-ID and "after" must be the number of an event, or 0')
  }
  return encodeFields(SubscribeActorRequest, {
    kind,
    key,
    after: after ? Number(after) : undefined,
  })
}

/** Decodes after splitting, so a key may have slashes in either form. */
function split(pattern: RegExp, path: string): string[] | Status {
  const parts = pattern.exec(path)?.slice(1)
  if (parts === undefined) return statusOf('not-found', `incomplete path; ${PATHS}`)
  try {
    if (/^[!-~]+$/.test(path)) return parts.map(decodeURIComponent)
  } catch {}
  return invalid('the path must be percent-encoded UTF-8')
}

/** The IETF's draft has the key in quotes, and most clients send it without. */
function idempotencyKeyOf(header: string | undefined): string | Status {
  if (header === undefined) return ''
  const key = /^"((?:[^"\\]|\\["\\])*)"$/.exec(header)?.[1]?.replace(/\\(.)/g, '$1') ?? header
  return /^[ -~]+$/.test(key)
    ? key
    : invalid('Idempotency-Key must be printable ASCII, and not empty')
}
