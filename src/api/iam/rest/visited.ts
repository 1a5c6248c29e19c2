/** A request over HTTP, taken apart: what routes make requests of gRPC from. */

import { isUtf8 } from 'node:buffer'
import type { IncomingMessage } from 'node:http'
import { jsonMembers } from '../../../base/json-members.ts'
import { bodyOf } from '../../../rpc/http/body.ts'
import type { Visit } from '../../../rpc/http/page.ts'
import type { Fields } from '../../../rpc/message-json.ts'
import { WrongField } from '../formats/shapes.ts'

export interface Visited {
  /** What stands where the route has its star: `acme/shop`; empty where it has none. */
  readonly id: string
  readonly query: Fields
  readonly body: Fields
  /** Of `If-Match`; undefined: whichever the record has. */
  readonly revision: string | undefined
}

/** Throws `WrongField`. */
export async function visitedBy(
  { url, request }: Visit,
  id: string,
  most: number,
): Promise<Visited> {
  const match = request.headers['if-match'] ?? '*'
  const [, revision] = /^"(\d+)"$/.exec(match) ?? []
  if (revision === undefined && match !== '*') {
    throw new WrongField('If-Match', 'must be an ETag as it was given, like "17"')
  }
  const query = queryOf(url)
  return { id: decoded('id', id), query, body: await jsonIn(request, most), revision }
}

function queryOf({ search, searchParams }: URL): Fields {
  // `searchParams` replaces bytes that are not UTF-8.
  decoded('query', search)
  for (const name of searchParams.keys()) {
    if (searchParams.getAll(name).length > 1) throw new WrongField(name, 'appears twice')
  }
  return Object.fromEntries(searchParams)
}

function decoded(field: string, text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    throw new WrongField(field, 'has a percent sign that stands for nothing')
  }
}

async function jsonIn(request: IncomingMessage, most: number): Promise<Fields> {
  const body = await bodyOf(request, most)
  if (body === undefined) throw new WrongField('body', `has more than ${most} bytes`)
  if (body.length === 0) return {}
  // Another site's page cannot send this type without being asked first whether it may.
  if (!/^application\/json\b/i.test(request.headers['content-type'] ?? '')) {
    throw new WrongField('Content-Type', 'must be application/json')
  }
  if (!isUtf8(body)) throw new WrongField('body', 'is not valid UTF-8')
  const text = body.toString('utf8')
  const value = parsed(text)
  for (const { name, isDuplicate } of jsonMembers(text)) {
    if (isDuplicate) throw new WrongField(name, 'appears twice')
  }
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as Fields
  throw new WrongField('body', 'must be an object in JSON')
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch (error) {
    throw new WrongField('body', `is no JSON: ${error instanceof Error ? error.message : error}`)
  }
}
