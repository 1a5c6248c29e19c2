/**
 * What HTTP asks of the fields of a request and of its trailers (RFC 9113, section 8). Whoever breaks it has
 * sent a malformed request, which costs him the stream.
 */

import type { Fields } from '../transport.ts'
import type { Field } from './static-table.ts'

/** 8.3.1; no other pseudo field may come from a client. */
const PSEUDO = new Set([':method', ':scheme', ':path', ':authority'])
/** 8.2.2: they speak of a connection of HTTP/1.1, and a proxy may be fooled by them. */
const OF_CONNECTION = new Set([
  'connection',
  'keep-alive',
  'proxy-connection',
  'transfer-encoding',
  'upgrade',
])
const NAME = /^:?[!#$%&'*+\-.^_`|~0-9a-z]+$/
const BAD_VALUE = /[\0\r\n]|^[ \t]|[ \t]$/

/** 8.2.1. Looked at once, when a field is read; the table keeps the verdict. */
export const isFlawed = (name: string, value: string): boolean =>
  !NAME.test(name) || BAD_VALUE.test(value)

/** Fields by their name; undefined if HTTP forbids one of them, or its place. */
export function fieldsOf(found: readonly Field[]): Fields | undefined {
  const fields: Record<string, string> = {}
  let plain = false
  for (const [name, value, flawed] of found) {
    const before = fields[name]
    if (flawed === true || !isInPlace(name, value, plain, before)) return undefined
    plain ||= !name.startsWith(':')
    // 8.2.3: crumbs of a cookie.
    fields[name] =
      before === undefined ? value : `${before}${name === 'cookie' ? '; ' : ', '}${value}`
  }
  return fields
}

function isInPlace(
  name: string,
  value: string,
  behindPlain: boolean,
  before: string | undefined,
): boolean {
  if (name.startsWith(':')) return PSEUDO.has(name) && !behindPlain && before === undefined
  return !OF_CONNECTION.has(name) && (name !== 'te' || value === 'trailers')
}

/** 8.3.1, and 8.5 for CONNECT. */
export function isRequest(fields: Fields): boolean {
  const { ':method': method, ':scheme': scheme, ':path': path } = fields
  if (method === 'CONNECT') {
    return scheme === undefined && path === undefined && fields[':authority'] !== undefined
  }
  return method !== undefined && scheme !== undefined && path !== undefined && path !== ''
}

/** 8.1: no pseudo field among them, and those come first. */
export function isTrailers(fields: Fields): boolean {
  for (const name in fields) return !name.startsWith(':')
  return true
}

/** 8.1.1: how long the body is to be; undefined if nothing is said of it, NaN if it is no length. */
export function lengthOf(fields: Fields): number | undefined {
  const given = fields['content-length']
  if (given === undefined) return undefined
  return /^\d{1,15}$/.test(given) ? Number(given) : Number.NaN
}
