/**
 * Validates request headers and trailers. A malformed request is a stream error. Numbers are
 * sections of RFC 9113.
 */

import type { HeaderFields } from '../transport.ts'

/** `invalid` is set if the field has characters that HTTP forbids. */
export type Field = readonly [name: string, value: string, invalid?: true]

/** The only pseudo-header fields that a request may have (8.3.1). */
const PSEUDO = new Set([':method', ':scheme', ':path', ':authority'])
/** Connection-specific fields are forbidden, because they enable request smuggling (8.2.2). */
const CONNECTION_SPECIFIC = new Set([
  'connection',
  'keep-alive',
  'proxy-connection',
  'transfer-encoding',
  'upgrade',
])
const NAME = /^:?[!#$%&'*+\-.^_`|~0-9a-z]+$/
const BAD_VALUE = /[\0\r\n]|^[ \t]|[ \t]$/

/** Section 8.2.1. Checked once when a field is decoded; the dynamic table stores the result. */
export const hasInvalidCharacters = (name: string, value: string): boolean =>
  !NAME.test(name) || BAD_VALUE.test(value)

/** Indexes fields by name. Returns undefined if one is forbidden or out of order. */
export function collectFields(decoded: readonly Field[]): HeaderFields | undefined {
  const fields: Record<string, string> = {}
  let sawRegular = false
  for (const [name, value, invalid] of decoded) {
    const previous = fields[name]
    if (invalid === true || !isAllowed(name, value, sawRegular, previous)) return undefined
    sawRegular ||= !name.startsWith(':')
    // Cookies have their own separator (8.2.3).
    fields[name] =
      previous === undefined ? value : `${previous}${name === 'cookie' ? '; ' : ', '}${value}`
  }
  return fields
}

function isAllowed(
  name: string,
  value: string,
  afterRegular: boolean,
  previous: string | undefined,
): boolean {
  if (name.startsWith(':')) return PSEUDO.has(name) && !afterRegular && previous === undefined
  return !CONNECTION_SPECIFIC.has(name) && (name !== 'te' || value === 'trailers')
}

/** Section 8.3.1, and 8.5 for CONNECT. */
export function isRequest(fields: HeaderFields): boolean {
  const { ':method': method, ':scheme': scheme, ':path': path } = fields
  if (method === 'CONNECT') {
    return scheme === undefined && path === undefined && fields[':authority'] !== undefined
  }
  return method !== undefined && scheme !== undefined && path !== undefined && path !== ''
}

/**
 * Trailers have no pseudo-header fields (8.1). Those come first, so checking one name is enough.
 */
export function isTrailers(fields: HeaderFields): boolean {
  for (const name in fields) return !name.startsWith(':')
  return true
}

/** Returns undefined if the field is absent, and NaN if it is invalid (8.1.1). */
export function contentLength(fields: HeaderFields): number | undefined {
  const value = fields['content-length']
  if (value === undefined) return undefined
  return /^\d{1,15}$/.test(value) ? Number(value) : Number.NaN
}
