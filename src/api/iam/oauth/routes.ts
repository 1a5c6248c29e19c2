/**
 * OAuth's routes on the HTTP port: tokens given out, taken back and explained, the key set, and the page that tells
 * clients where all this is. No authorization code, no passwords: people log in at an outside issuer.
 */

import type { IncomingMessage } from 'node:http'
import { OF_ACCOUNT } from '../../../core/iam/token/failed-logins.ts'
import { KEY_LIFE } from '../../../core/iam/token/key-life.ts'
import { type Answer, json, onlyMethod, type Page, type Pages } from '../../../rpc/http/page.ts'
import { PRIVATE } from '../../../rpc/http/private.ts'
import { publishedJwk } from '../formats/tokens/signing-key.ts'
import type { Grant } from '../tokens/desk.ts'
import type { TokenOffice } from '../tokens/office.ts'
import { clientOf } from './client.ts'
import { type Form, formOf, needed } from './form.ts'
import { ACCESS_TOKEN, GRANTS } from './grants.ts'
import { OAuthError, taken } from './oauth-error.ts'

export const oauthRoutes = (office: TokenOffice): Pages => ({
  '/.well-known/oauth-authorization-server': onlyMethod('GET', async ({ request }) => ({
    ...json(200, metadata(office.issuer, request)),
    headers: PRIVATE,
  })),
  '/oauth/jwks': onlyMethod('GET', async () => keySet(office)),
  '/oauth/token': endpoint(async (form, request) => {
    const name = needed(form, 'grant_type')
    const give = Object.hasOwn(GRANTS, name) ? GRANTS[name] : undefined
    if (give === undefined) {
      const known = Object.keys(GRANTS).join(', ')
      throw new OAuthError('unsupported_grant_type', `grant_type must be one of ${known}`)
    }
    const desk = office.deskFor(request.socket.remoteAddress)
    const window = { guests: office.guests, desk }
    return told(await give(form, window, (action) => clientOf(request, form, desk, action)))
  }),
  '/oauth/revoke': endpoint(async (form, { socket }) => {
    taken(await office.deskFor(socket.remoteAddress).revoke(needed(form, 'token')))
    return {}
  }),
  '/oauth/introspect': endpoint(async (form, request) => {
    const desk = office.deskFor(request.socket.remoteAddress)
    const client = await clientOf(request, form, desk, 'iam:token:introspect')
    const claims = taken(await office.desk.introspect(client, needed(form, 'token')))
    return claims === undefined
      ? { active: false }
      : { active: true, token_type: 'Bearer', ...claims }
  }),
})

function endpoint(answer: (form: Form, request: IncomingMessage) => Promise<object>): Page {
  return onlyMethod('POST', async ({ request }) => {
    try {
      return { ...json(200, await answer(await formOf(request), request)), headers: PRIVATE }
    } catch (error) {
      if (!(error instanceof OAuthError)) throw error
      return refusal(error)
    }
  })
}

function refusal({ code, message, status }: OAuthError): Answer {
  // Quotes and backslashes have no place in a description.
  const body = { error: code, error_description: message.replaceAll(/["\\]/g, "'") }
  return { ...json(status, body), headers: { ...PRIVATE, ...ADVICE[status] } }
}

const ADVICE: Readonly<Record<number, Readonly<Record<string, string>>>> = {
  401: { 'www-authenticate': 'Basic realm="plasma"' },
  429: { 'retry-after': String(OF_ACCOUNT.eachMs / 1000) },
}

const told = ({ access, refresh }: Grant): object => ({
  access_token: access.token,
  token_type: 'Bearer',
  expires_in: access.seconds,
  issued_token_type: ACCESS_TOKEN,
  ...(access.scope !== undefined && { scope: access.scope }),
  ...(refresh !== undefined && { refresh_token: refresh }),
})

function keySet({ keyring }: TokenOffice): Answer {
  const headers = { 'cache-control': `public, max-age=${KEY_LIFE.keptMs / 1000}` }
  return { ...json(200, { keys: keyring.published.map(publishedJwk) }), headers }
}

/** RFC 8414. An issuer that is no address leaves open where its endpoints are: where this was asked. */
function metadata(issuer: string, { headers, socket }: IncomingMessage): object {
  const here = `${'encrypted' in socket ? 'https' : 'http'}://${headers.host ?? ''}`
  const base = /^https?:/.test(issuer) ? issuer.replace(/\/$/, '') : here
  return {
    issuer,
    token_endpoint: `${base}/oauth/token`,
    revocation_endpoint: `${base}/oauth/revoke`,
    introspection_endpoint: `${base}/oauth/introspect`,
    jwks_uri: `${base}/oauth/jwks`,
    response_types_supported: [],
    grant_types_supported: Object.keys(GRANTS),
    token_endpoint_auth_methods_supported: [
      'client_secret_basic',
      'client_secret_post',
      'private_key_jwt',
    ],
    token_endpoint_auth_signing_alg_values_supported: ['EdDSA'],
  }
}
