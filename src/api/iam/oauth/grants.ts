/** The four ways to a token: client credentials, a signed assertion, a refresh token, another token. */

import { looksLikeJwt } from '../formats/tokens/jwt.ts'
import type { Client, Grant } from '../tokens/desk.ts'
import type { NotedDesk, TokenEvent } from '../tokens/noted-desk.ts'
import type { TokenOffice } from '../tokens/office.ts'
import { type Form, needed } from './form.ts'
import { OAuthError, taken } from './oauth-error.ts'

const TYPE = 'urn:ietf:params:oauth:token-type'
export const ACCESS_TOKEN = `${TYPE}:access_token`
const OUTSIDE = [`${TYPE}:id_token`, `${TYPE}:jwt`]

export interface Window extends Pick<TokenOffice, 'guests'> {
  readonly desk: NotedDesk
}

/** Tells who asks, or rejects, and then it is on record what for. */
type WhoAsks = (action: TokenEvent['action']) => Promise<Client>

type Give = (form: Form, window: Window, client: WhoAsks) => Promise<Grant>

export const GRANTS: Readonly<Record<string, Give>> = {
  client_credentials: async (form, { desk }, client) =>
    taken(await desk.forClient(await client('iam:token:issue'), scopeIn(form))),

  'urn:ietf:params:oauth:grant-type:jwt-bearer': async (form, { desk }) => {
    const owner = await desk.client({ assertion: needed(form, 'assertion') })
    if (!owner.ok && owner.problem.reason === 'denied') {
      throw new OAuthError('invalid_grant', 'the assertion proves nothing')
    }
    return taken(await desk.forClient(taken(owner), scopeIn(form)))
  },

  refresh_token: async (form, { desk }) =>
    taken(await desk.refresh(needed(form, 'refresh_token'), scopeIn(form))),

  'urn:ietf:params:oauth:grant-type:token-exchange': async (form, { desk, guests }, client) => {
    const token = needed(form, 'subject_token')
    const type = needed(form, 'subject_token_type')
    if (form.has('actor_token')) {
      throw new OAuthError('invalid_request', 'the client itself is the actor: no actor_token')
    }
    if (OUTSIDE.includes(type)) {
      const guest = taken(await guests.known(token))
      return taken(await desk.forGuest(guest, scopeIn(form)))
    }
    if (type !== ACCESS_TOKEN || !looksLikeJwt(token)) {
      throw new OAuthError('invalid_request', `subject_token_type ${type} is not exchanged here`)
    }
    const wish = { scope: scopeIn(form), audience: form.get('audience') ?? '' }
    return taken(await desk.exchange(await client('iam:token:exchange'), token, wish))
  },
}

const scopeIn = (form: Form): string => form.get('scope') ?? ''
