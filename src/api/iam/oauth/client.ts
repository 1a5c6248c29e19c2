/** Who sends a request of OAuth: by HTTP's own authorization, by fields of the form, or by a signed assertion. */

import type { IncomingMessage } from 'node:http'
import type { Client } from '../tokens/desk.ts'
import type { NotedDesk, Shown, TokenEvent } from '../tokens/noted-desk.ts'
import { type Form, needed } from './form.ts'
import { OAuthError, taken } from './oauth-error.ts'

const ASSERTION = 'urn:ietf:params:oauth:client-assertion-type:jwt-bearer'

/** Rejects with `OAuthError` when it is nobody; one answer for all that may be wrong. `action`: what he came for. */
export async function clientOf(
  { headers: { authorization = '' } }: IncomingMessage,
  form: Form,
  desk: NotedDesk,
  action: TokenEvent['action'],
): Promise<Client> {
  const shown = form.has('client_assertion') ? signedIn(form) : secretIn(authorization, form)
  const client = await desk.client(shown, action)
  if (client.ok || client.problem.reason !== 'denied') return taken(client)
  throw new OAuthError('invalid_client', 'the client is unknown, or its proof is wrong')
}

function signedIn(form: Form): Shown {
  if (needed(form, 'client_assertion_type') !== ASSERTION) {
    throw new OAuthError('invalid_request', `client_assertion_type must be ${ASSERTION}`)
  }
  return { assertion: needed(form, 'client_assertion') }
}

function secretIn(authorization: string, form: Form): Shown {
  const [, scheme = '', value = ''] = /^(basic|bearer) +(\S+)$/i.exec(authorization) ?? []
  if (/bearer/i.test(scheme)) return { secret: value }
  if (scheme === '') {
    return { secret: form.get('client_secret') ?? '', account: form.get('client_id') }
  }
  const pair = Buffer.from(value, 'base64').toString('utf8')
  const colon = pair.indexOf(':')
  const [account, secret = ''] = [pair.slice(0, Math.max(0, colon)), pair.slice(colon + 1)].map(
    decoded,
  )
  return { secret, account }
}

/** Both halves are encoded like fields of a form before they are joined. */
const decoded = (text: string): string => new URLSearchParams(`it=${text}`).get('it') ?? ''
