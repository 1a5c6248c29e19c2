/**
 * IAM's administration and decisions as JSON over HTTP: the messages of `proto/iam/v1`, through the same gate to the same
 * handlers as over gRPC. `routes.ts` has the routes.
 */

import type { IncomingMessage } from 'node:http'
import { PREFIX_BYTES } from '../../../rpc/grpc/message-frames.ts'
import type { Method, UnaryHandler } from '../../../rpc/grpc/service.ts'
import { Code, Status } from '../../../rpc/grpc/status.ts'
import { type Answer, json, type Page, type Pages } from '../../../rpc/http/page.ts'
import { PRIVATE } from '../../../rpc/http/private.ts'
import type { Fields } from '../../../rpc/message-json.ts'
import type { Gate } from '../../gate/gate.ts'
import { WrongField } from '../formats/shapes.ts'
import { invalid } from '../statuses.ts'
import { askingBy } from './asking.ts'
import { auditLines } from './audit-lines.ts'
import { refusal } from './refusal.ts'
import { ROUTES, type Route } from './routes.ts'
import { visitedBy } from './visited.ts'

export const BASE = '/v1/iam/'

export interface RestParts {
  readonly gate: Gate
  readonly services: readonly (readonly Method[])[]
  readonly maxRequestBytes: number
}

export function restPages({ gate, services, maxRequestBytes }: RestParts): Pages {
  const methods = new Map(services.flat().map((it) => [`${it.service}/${it.name}`, it]))
  const page: Page = async (visit) => {
    const path = visit.url.pathname.slice(BASE.length)
    const found = ROUTES.filter((route) => idIn(route, path) !== undefined)
    const route = found.find(({ verb }) => verb === visit.method)
    if (route === undefined) return nowhere(found)
    const method = methods.get(route.calls) as Method
    try {
      const visited = await visitedBy(visit, idIn(route, path) as string, maxRequestBytes)
      const fields = route.request(visited)
      const ask = (more = {}) => call(gate, method, { ...fields, ...more }, visit.request)
      const answer = await ask()
      if (answer instanceof Status) return refusal(answer, route.wraps)
      if (route.gives !== 'lines') return told(route, answer)
      const body = auditLines(answer, (from) => ask({ from }))
      return { status: 200, type: 'application/x-ndjson', body, headers: PRIVATE }
    } catch (error) {
      if (!(error instanceof WrongField)) throw error
      return refusal(invalid(error.field, error.message), route.wraps)
    }
  }
  return { [BASE]: page }
}

/** What stands where the route has its star; empty where it has none, undefined: it is another path. */
function idIn({ path }: Route, asked: string): string | undefined {
  if (!path.endsWith('*')) return asked === path ? '' : undefined
  const start = path.slice(0, -1)
  const id = asked.startsWith(start) ? asked.slice(start.length) : ''
  return id === '' ? undefined : id
}

function nowhere(others: readonly Route[]): Answer {
  if (others.length === 0) {
    return refusal(new Status(Code.NOT_FOUND, 'there is no such path: docs/iam-rest.md has them'))
  }
  const allow = others.map(({ verb }) => verb).join(', ')
  const answer = refusal(new Status(Code.UNIMPLEMENTED, `this path takes ${allow}`))
  return { ...answer, status: 405, headers: { ...answer.headers, allow } }
}

async function call(
  gate: Gate,
  method: Method,
  fields: Fields,
  request: IncomingMessage,
): Promise<Fields | Status> {
  // Most nodes are never asked, and it takes a tenth of a second.
  const { jsonOfResponse, requestOfJson } = await import('../../../rpc/message-json.ts')
  const bytes = requestOfJson(method, fields)
  const message = method.decode(bytes)
  const asking = askingBy(request, method, bytes.length)
  const verdict = await gate.admit(asking, message)
  if (verdict !== undefined) return verdict
  const { handler } = method.run as { readonly handler: UnaryHandler<unknown, unknown> }
  const answer = await handler(message, asking)
  if (answer instanceof Status) return answer
  return jsonOfResponse(method, method.encode(answer).subarray(PREFIX_BYTES))
}

function told({ verb, gives }: Route, answer: Fields): Answer {
  if (gives === undefined) return { ...json(200, answer), headers: PRIVATE }
  const { records = [answer] } = answer as { readonly records?: readonly Fields[] }
  const [record = {}] = records
  const headers = { ...PRIVATE, etag: `"${record.revision}"` }
  return { ...json(verb === 'POST' ? 201 : 200, record), headers }
}
