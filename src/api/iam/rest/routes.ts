/**
 * The routes of IAM over HTTP as a table: each is a method of gRPC, and how its request is made of a path, a query and a body.
 * Records lie below the plural of their kind: `/v1/iam/projects/acme/shop`.
 */

import { RECORD_KINDS } from '../../../core/iam/policy/records.ts'
import type { Fields } from '../../../rpc/message-json.ts'
import { WrongField } from '../formats/shapes.ts'
import type { Visited } from './visited.ts'

export interface Route {
  readonly verb: 'GET' | 'POST' | 'PUT' | 'DELETE'
  /** Below `/v1/iam/`; a star at the end stands for an id. */
  readonly path: string
  /** `iam.v1.IamAdmin/List`. */
  readonly calls: string
  request(visited: Visited): Fields
  /** The request is wrapped in more than the client sends, which errors then leave out. */
  readonly wraps?: true
  /** The answer is the one record that was changed, or all pages of the audit as lines. */
  readonly gives?: 'record' | 'lines'
}

const ADMIN = 'iam.v1.IamAdmin'
const AUTHZ = 'iam.v1.IamAuthz'
const TOKEN = 'iam.v1.IamToken'
const CREDENTIALS = 'iam.v1.IamCredentials'
const AUDIT = 'iam.v1.IamAudit'

const LINES_A_PAGE = 1_000
/** A query has texts alone. */
const FLAGS = new Map<unknown, boolean>([
  ['true', true],
  ['false', false],
])

const body = (visited: Visited): Fields => visited.body
const query = (visited: Visited): Fields => visited.query

export const ROUTES: readonly Route[] = [
  ...RECORD_KINDS.flatMap(routesOf),
  { verb: 'POST', path: 'changes', calls: `${ADMIN}/Change`, request: body },
  { verb: 'POST', path: 'authorize', calls: `${AUTHZ}/Authorize`, request: body },
  { verb: 'POST', path: 'batch-authorize', calls: `${AUTHZ}/BatchAuthorize`, request: body },
  { verb: 'POST', path: 'explain', calls: `${AUTHZ}/Explain`, request: body },
  { verb: 'POST', path: 'who-can', calls: `${AUTHZ}/WhoCan`, request: body },
  { verb: 'POST', path: 'what-can', calls: `${AUTHZ}/WhatCan`, request: body },
  { verb: 'POST', path: 'simulate', calls: `${AUTHZ}/Simulate`, request: body },
  { verb: 'GET', path: 'whoami', calls: `${TOKEN}/WhoAmI`, request: query },
  { verb: 'GET', path: 'credentials', calls: `${CREDENTIALS}/ListCredentials`, request: query },
  { verb: 'POST', path: 'credentials', calls: `${CREDENTIALS}/CreateCredential`, request: body },
  {
    verb: 'DELETE',
    path: 'credentials/*',
    calls: `${CREDENTIALS}/DeleteCredential`,
    request: idAndQuery,
  },
  { verb: 'POST', path: 'revoke-all', calls: `${CREDENTIALS}/RevokeAll`, request: body },
  { verb: 'GET', path: 'issuers', calls: `${CREDENTIALS}/ListIssuers`, request: query },
  { verb: 'PUT', path: 'issuers/*', calls: `${CREDENTIALS}/PutIssuer`, request: issuerIn },
  {
    verb: 'DELETE',
    path: 'issuers/*',
    calls: `${CREDENTIALS}/DeleteIssuer`,
    request: idAndQuery,
  },
  { verb: 'GET', path: 'audit/chains', calls: `${AUDIT}/ListChains`, request: query },
  {
    verb: 'GET',
    path: 'audit',
    calls: `${AUDIT}/ListAudit`,
    request: ({ query: { limit = 0, ...query } }) => ({ ...auditQuestion(query), limit }),
    wraps: true,
  },
  {
    verb: 'GET',
    path: 'audit/export',
    calls: `${AUDIT}/ListAudit`,
    request: ({ query }) => ({ ...auditQuestion(query), limit: LINES_A_PAGE }),
    wraps: true,
    gives: 'lines',
  },
]

function idAndQuery({ id, query }: Visited): Fields {
  return { ...query, id }
}

function issuerIn({ id, body }: Visited): Fields {
  if ('id' in body && body.id !== id) throw otherId('id', id)
  return { ...body, id }
}

/** A query is flat; what narrows the records is a message of its own in the request. */
function auditQuestion({ node = '', from = 0, newestFirst = 'false', ...filter }: Fields): Fields {
  return { node, from, newestFirst: FLAGS.get(newestFirst) ?? newestFirst, filter }
}

function routesOf(kind: string): readonly Route[] {
  const [all, one] = [`${kind}s`, `${kind}s/*`]
  const calls = `${ADMIN}/Change`
  const change = (operation: Fields, { query }: Visited) => ({ ...query, operations: [operation] })
  return [
    {
      verb: 'GET',
      path: all,
      calls: `${ADMIN}/List`,
      request: ({ query }) => ({ ...query, kind }),
    },
    {
      verb: 'GET',
      path: one,
      calls: `${ADMIN}/Get`,
      request: ({ id }) => ({ kind, id }),
      gives: 'record',
    },
    {
      verb: 'POST',
      path: all,
      calls,
      request: (visited) => change({ create: recordIn(kind, visited) }, visited),
      wraps: true,
      gives: 'record',
    },
    {
      verb: 'PUT',
      path: one,
      calls,
      request: (visited) => change({ update: recordIn(kind, visited) }, visited),
      wraps: true,
      gives: 'record',
    },
    {
      verb: 'DELETE',
      path: one,
      calls,
      request: (visited) => {
        const { id, revision = '0' } = visited
        return change({ delete: { kind, id, revision } }, visited)
      },
      wraps: true,
    },
  ]
}

/** `{"org": {...}}`, as `GET` gives it; the id may be left to the path. */
function recordIn(kind: string, { id, body, revision }: Visited): Fields {
  const name = kind.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase())
  const record = body[name]
  if (typeof record !== 'object' || record === null) {
    throw new WrongField(name, `is missing: the body is {"${name}": {…}}`)
  }
  // A condition or an expiry time beside the record, not in it, must not be dropped.
  const stray = Object.keys(body).find((field) => field !== name && field !== 'revision')
  if (stray !== undefined) throw new WrongField(stray, `is unknown: the body is {"${name}": {…}}`)
  if (id === '') return { [name]: record }
  if ('id' in record && record.id !== id) throw otherId(`${name}.id`, id)
  return { [name]: { ...record, id }, revision: revision ?? body.revision ?? '0' }
}

const otherId = (field: string, id: string): WrongField =>
  new WrongField(field, `is not ${id}, as the path has it`)
