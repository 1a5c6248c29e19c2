/** The actors' HTTP API, as routes of the JSON gateway. Inputs, replies and events pass through as JSON text. */

import { isUtf8 } from 'node:buffer'
import { must } from '../../../base/assert.ts'
import type { Bytes } from '../../../base/bytes.ts'
import { fellBehind } from '../../../core/durable/events.ts'
import { jsonOrText, snapshotOf } from '../../../formats/actors.ts'
import { encodeFields } from '../../../rpc/grpc/service.ts'
import { Status } from '../../../rpc/grpc/status.ts'
import type { HttpResponse } from '../../../rpc/http.ts'
import type { JsonApi, JsonRoute, RoutedRequest } from '../../../rpc/json/route.ts'
import {
  ActorsDefinition,
  CallActorRequest,
  CallActorResponse,
  InspectActorRequest,
  InspectActorResponse,
  ListActorKindsResponse,
  ListActorsRequest,
  ListActorsResponse,
  SearchActorsRequest,
  SearchActorsResponse,
  SubscribeActorRequest,
} from '../../../rpc/proto/plasma/v1/actors.ts'
import { decodeMessage } from '../../../rpc/protobuf.ts'
import type { HeaderFields } from '../../../rpc/transport.ts'
import { callerFields } from '../../access/gate.ts'
import type { Catalog, KnownKinds } from '../catalog.ts'
import { statusOf } from '../status.ts'
import { EventWriter, FELL_BEHIND_ID, failureResponse } from './event-writer.ts'
import { openApiDocument } from './openapi.ts'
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
const PATHS = 'use POST /v1/actors/KIND/KEY/HANDLER or another path in /v1/openapi.json'

const HAS_FALLEN_BEHIND = statusOf(
  'fell-behind',
  fellBehind('the last stream fell behind').problem.text,
)

const invalid = (text: string): Status => statusOf('invalid', text)

export function actorHttpApi(options: OriginOptions & { readonly catalog: Catalog }): JsonApi {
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
      metadata: (headers) => origins.check(headers) ?? callerFields(headers),
      request: (body, request) =>
        body instanceof Status
          ? TOO_LARGE
          : (checkTarget(request.headers) ??
            checkRepeats(request.headers) ??
            encode(request, body)),
      error: (status, headers) => fail(problemOf(status), headers),
    }) satisfies Omit<JsonRoute, 'response'>
  const documents = new WeakMap<KnownKinds, string>()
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
        error: (status, headers) =>
          failureResponse(problemOf(status), headers, origins.responseHeaders(headers)),
        writer: (http, _budget, onDrained) =>
          new EventWriter(http, origins.responseHeaders(http.fields), onDrained),
      },
      {
        ...route('GET', 'actors/*/state', 'Inspect', inspectRequest),
        response(message, { headers }) {
          const { actor } = decodeMessage(InspectActorResponse, message)
          if (!actor) return fail(problem('not-found', 'the actor has no stored state'), headers)
          const { state, page, ...rest } = snapshotOf(actor)
          const texts = `"state":${state || null}${page && `,"page":${page}`}`
          return succeed(`{${texts},${JSON.stringify(rest).slice(1)}`, headers)
        },
      },
      {
        ...route('GET', 'kinds', 'ListKinds', () => EMPTY),
        response: (message, { headers }) =>
          succeed(JSON.stringify(decodeMessage(ListActorKindsResponse, message)), headers),
      },
      {
        // Before the list, because an index can have the name `actors`.
        ...route('GET', 'kinds/*/indexes/*', 'Search', searchRequest),
        response(message, { headers }) {
          const { entries, count, more } = decodeMessage(SearchActorsResponse, message)
          const next = more ? JSON.stringify(JSON.parse(entries).at(-1)) : undefined
          const isCount = queryOf(headers).get('count') === 'true'
          const page = isCount ? { count } : { entries: JSON.parse(entries) }
          return succeed(JSON.stringify({ ...page, next }), headers)
        },
      },
      {
        ...route('GET', 'kinds/*/actors', 'List', listRequest),
        response: (message, { headers }) =>
          succeed(JSON.stringify(decodeMessage(ListActorsResponse, message)), headers),
      },
      {
        // The call only admits the request.
        ...route('GET', 'openapi.json', 'ListKinds', () => EMPTY),
        response(_, { headers }) {
          const { current } = options.catalog
          const document =
            documents.get(current) ??
            JSON.stringify(openApiDocument(current.kinds.values(), options.isOpen))
          documents.set(current, document)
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
    traceparent: headers.traceparent,
    ...NO_SESSION,
  })
}

function subscribeRequest({ id, headers }: RoutedRequest): Bytes | Status {
  const parts = split(/^([^/]+)\/(.+)$/, id)
  if (parts instanceof Status) return parts
  const [kind = '', key = ''] = parts
  const resumed = headers['last-event-id']
  if (resumed === FELL_BEHIND_ID) return HAS_FALLEN_BEHIND
  const after = resumed || queryOf(headers).get('after')
  if (after !== null && !/^\d{1,16}$/.test(after)) {
    return invalid('Last-Event-ID and "after" must be the number of an event, or 0')
  }
  return encodeFields(SubscribeActorRequest, {
    kind,
    key,
    after: after ? Number(after) : undefined,
    isResumed: !!resumed,
  })
}

function inspectRequest({ id, headers }: RoutedRequest): Bytes | Status {
  const parts = split(/^([^/]+)\/(.+)$/, id)
  if (parts instanceof Status) return parts
  const [kind = '', key = ''] = parts
  const { collection, after = '', limit = '0' } = Object.fromEntries(queryOf(headers))
  if (!/^\d{1,9}$/.test(limit)) return invalid('"limit" must be a number of rows')
  const rows = collection === undefined ? undefined : { collection, after, limit: Number(limit) }
  return encodeFields(InspectActorRequest, { kind, key, rows })
}

function listRequest({ id: kind, headers }: RoutedRequest): Bytes | Status {
  const {
    prefix = '',
    after,
    withDeadLetters: only = 'false',
  } = Object.fromEntries(queryOf(headers))
  if (!/^(true|false)$/.test(only)) return invalid('"withDeadLetters" must be true or false')
  return encodeFields(ListActorsRequest, { kind, prefix, after, withDeadLetters: only === 'true' })
}

function searchRequest({ id, headers }: RoutedRequest): Bytes | Status {
  const parts = split(/^([^/]+)\/indexes\/([^/]+)$/, id)
  if (parts instanceof Status) return parts
  const [kind = '', index = ''] = parts
  const { limit = '0', count = 'false', prefix, ...others } = Object.fromEntries(queryOf(headers))
  if (!/^\d{1,9}$/.test(limit)) return invalid('"limit" must be a number of entries')
  if (!/^(true|false)$/.test(count)) return invalid('"count" must be true or false')
  const values = Object.entries(others).map(([name, text]) => [name, jsonOrText(text)])
  const equals = queryOf(headers).getAll('equals').flatMap(jsonOrText)
  const options = JSON.stringify({ prefix, ...Object.fromEntries(values), equals })
  const page = { limit: Number(limit), countOnly: count === 'true' }
  return encodeFields(SearchActorsRequest, { kind, index, options, ...page })
}

/** `URLSearchParams` would replace the bytes that are not UTF-8. */
function checkTarget({ ':path': target = '' }: HeaderFields): Status | undefined {
  try {
    decodeURIComponent(target)
    if (/^[!-~]+$/.test(target)) return undefined
  } catch {}
  return invalid('the path and the query must be percent-encoded UTF-8')
}

/** Only `equals` takes several values. A call ignores its query. */
function checkRepeats(headers: HeaderFields): Status | undefined {
  if (headers[':method'] !== 'GET') return undefined
  const names = [...queryOf(headers).keys()].sort()
  const repeated = names.find((name, i) => name !== 'equals' && name === names[i + 1])
  return repeated ? invalid(`"${repeated}" may be given only once`) : undefined
}

const queryOf = (headers: HeaderFields): URLSearchParams =>
  new URLSearchParams(/\?.*/.exec(headers[':path'] ?? '')?.[0])

/** Decodes after splitting, so a key may have slashes in either form. */
function split(pattern: RegExp, path: string): string[] | Status {
  const parts = pattern.exec(path)?.slice(1)
  if (parts === undefined) return statusOf('not-found', `incomplete path; ${PATHS}`)
  return parts.map(decodeURIComponent)
}

/** The IETF's draft has the key in quotes, and most clients send it without. */
function idempotencyKeyOf(header: string | undefined): string | Status {
  if (header === undefined) return ''
  const key = /^"((?:[^"\\]|\\["\\])*)"$/.exec(header)?.[1]?.replace(/\\(.)/g, '$1') ?? header
  return /^[ -~]+$/.test(key)
    ? key
    : invalid('Idempotency-Key must be printable ASCII, and not empty')
}
