/**
 * The REST routes. Each maps a path, query and body to a gRPC request. Records are addressed by the
 * plural of their kind: `/v1/iam/projects/acme/shop`.
 */

import { RECORD_KINDS } from '../../../core/iam/policy/records.ts'
import { InvalidField } from '../../../formats/iam/fields.ts'
import type { JsonFields } from '../../../rpc/json/messages.ts'

export interface RestRequest {
  /** The text matched by the route's `*`, or empty. */
  readonly id: string
  readonly query: JsonFields
  readonly body: JsonFields
  /** From `If-Match`; undefined matches any revision. */
  readonly revision: string | undefined
}

export interface Route {
  readonly verb: 'GET' | 'POST' | 'PUT' | 'DELETE'
  /** Relative to `/v1/iam/`. A trailing `*` matches an ID. */
  readonly path: string
  /** The gRPC method, such as `iam.v1.IamAdmin/List`. */
  readonly rpc: string
  request(input: RestRequest): JsonFields
  /** The route nests the client's input in a larger message, which error paths must omit. */
  readonly wraps?: true
  /** Responds with the single record, or with all audit pages as JSON lines. */
  readonly responseType?: 'record' | 'lines'
}

const ADMIN = 'iam.v1.IamAdmin'
const AUTHZ = 'iam.v1.IamAuthz'
const TOKEN = 'iam.v1.IamToken'
const CREDENTIALS = 'iam.v1.IamCredentials'
const AUDIT = 'iam.v1.IamAudit'

const EXPORT_PAGE_SIZE = 1_000
const BOOLEANS = new Map<unknown, boolean>([
  ['true', true],
  ['false', false],
])

const body = (input: RestRequest): JsonFields => input.body
const query = (input: RestRequest): JsonFields => input.query

export const ROUTES: readonly Route[] = [
  ...RECORD_KINDS.flatMap(routesOf),
  { verb: 'POST', path: 'changes', rpc: `${ADMIN}/Change`, request: body },
  { verb: 'POST', path: 'authorize', rpc: `${AUTHZ}/Authorize`, request: body },
  { verb: 'POST', path: 'batch-authorize', rpc: `${AUTHZ}/BatchAuthorize`, request: body },
  { verb: 'POST', path: 'explain', rpc: `${AUTHZ}/Explain`, request: body },
  { verb: 'POST', path: 'who-can', rpc: `${AUTHZ}/WhoCan`, request: body },
  { verb: 'POST', path: 'what-can', rpc: `${AUTHZ}/WhatCan`, request: body },
  { verb: 'POST', path: 'simulate', rpc: `${AUTHZ}/Simulate`, request: body },
  { verb: 'GET', path: 'whoami', rpc: `${TOKEN}/WhoAmI`, request: query },
  { verb: 'GET', path: 'credentials', rpc: `${CREDENTIALS}/ListCredentials`, request: query },
  { verb: 'POST', path: 'credentials', rpc: `${CREDENTIALS}/CreateCredential`, request: body },
  {
    verb: 'DELETE',
    path: 'credentials/*',
    rpc: `${CREDENTIALS}/DeleteCredential`,
    request: idAndQuery,
  },
  { verb: 'POST', path: 'revoke-all', rpc: `${CREDENTIALS}/RevokeAll`, request: body },
  { verb: 'GET', path: 'issuers', rpc: `${CREDENTIALS}/ListIssuers`, request: query },
  { verb: 'PUT', path: 'issuers/*', rpc: `${CREDENTIALS}/PutIssuer`, request: issuerRequest },
  {
    verb: 'DELETE',
    path: 'issuers/*',
    rpc: `${CREDENTIALS}/DeleteIssuer`,
    request: idAndQuery,
  },
  { verb: 'GET', path: 'audit/chains', rpc: `${AUDIT}/ListChains`, request: query },
  {
    verb: 'GET',
    path: 'audit',
    rpc: `${AUDIT}/ListAudit`,
    request: ({ query: { limit = 0, ...query } }) => ({ ...auditRequest(query), limit }),
    wraps: true,
  },
  {
    verb: 'GET',
    path: 'audit/export',
    rpc: `${AUDIT}/ListAudit`,
    request: ({ query }) => ({ ...auditRequest(query), limit: EXPORT_PAGE_SIZE }),
    wraps: true,
    responseType: 'lines',
  },
]

function idAndQuery({ id, query }: RestRequest): JsonFields {
  return { ...query, id }
}

function issuerRequest({ id, body }: RestRequest): JsonFields {
  if ('id' in body && body.id !== id) throw idMismatch('id', id)
  return { ...body, id }
}

/** Nests the flat query parameters into the request's `filter`. */
function auditRequest({
  node = '',
  from = 0,
  newestFirst = 'false',
  ...filter
}: JsonFields): JsonFields {
  return { node, from, newestFirst: BOOLEANS.get(newestFirst) ?? newestFirst, filter }
}

function routesOf(kind: string): readonly Route[] {
  const [collectionPath, itemPath] = [`${kind}s`, `${kind}s/*`]
  const rpc = `${ADMIN}/Change`
  const change = (operation: JsonFields, { query }: RestRequest) => ({
    ...query,
    operations: [operation],
  })
  return [
    {
      verb: 'GET',
      path: collectionPath,
      rpc: `${ADMIN}/List`,
      request: ({ query }) => ({ ...query, kind }),
    },
    {
      verb: 'GET',
      path: itemPath,
      rpc: `${ADMIN}/Get`,
      request: ({ id }) => ({ kind, id }),
      responseType: 'record',
    },
    {
      verb: 'POST',
      path: collectionPath,
      rpc,
      request: (input) => change({ create: recordFromBody(kind, input) }, input),
      wraps: true,
      responseType: 'record',
    },
    {
      verb: 'PUT',
      path: itemPath,
      rpc,
      request: (input) => change({ update: recordFromBody(kind, input) }, input),
      wraps: true,
      responseType: 'record',
    },
    {
      verb: 'DELETE',
      path: itemPath,
      rpc,
      request: (input) => {
        const { id, revision = '0' } = input
        return change({ delete: { kind, id, revision } }, input)
      },
      wraps: true,
    },
  ]
}

/** Reads a body such as `{"org": {...}}`. The ID may be omitted if the path has it. */
function recordFromBody(kind: string, { id, body, revision }: RestRequest): JsonFields {
  const name = kind.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase())
  const record = body[name]
  if (typeof record !== 'object' || record === null) {
    throw new InvalidField(name, `is required; the body must be {"${name}": {…}}`)
  }
  // Silently ignoring a misplaced condition or expiry would grant more than intended.
  const stray = Object.keys(body).find((field) => field !== name && field !== 'revision')
  if (stray !== undefined)
    throw new InvalidField(stray, `is unknown; the body must be {"${name}": {…}}`)
  if (id === '') return { [name]: record }
  if ('id' in record && record.id !== id) throw idMismatch(`${name}.id`, id)
  return { [name]: { ...record, id }, revision: revision ?? body.revision ?? '0' }
}

const idMismatch = (field: string, id: string): InvalidField =>
  new InvalidField(field, `must match the ID in the path, ${id}`)
