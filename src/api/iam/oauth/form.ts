/** The body of a request as OAuth sends it: a form, small, with no field twice. */

import type { IncomingMessage } from 'node:http'
import { bodyOf } from '../../../rpc/http/body.ts'
import { OAuthError } from './oauth-error.ts'

const BYTES_MAX = 64 * 1024

export type Form = ReadonlyMap<string, string>

/** Rejects with `OAuthError`. */
export async function formOf(request: IncomingMessage): Promise<Form> {
  const type = request.headers['content-type'] ?? ''
  if (!/^application\/x-www-form-urlencoded\b/i.test(type)) {
    throw new OAuthError('invalid_request', 'send the fields as application/x-www-form-urlencoded')
  }
  const body = await bodyOf(request, BYTES_MAX)
  if (body === undefined) throw new OAuthError('invalid_request', 'the request is too large')
  const form = new Map<string, string>()
  for (const [name, value] of new URLSearchParams(body.toString('utf8'))) {
    if (form.has(name)) throw new OAuthError('invalid_request', `${name} stands there twice`)
    form.set(name, value)
  }
  return form
}

export function needed(form: Form, name: string): string {
  const value = form.get(name)
  if (value === undefined || value === '') {
    throw new OAuthError('invalid_request', `${name} is missing`)
  }
  return value
}
