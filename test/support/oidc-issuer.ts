/** A real OpenID Connect issuer (`oidc-provider`), and a scripted browser that logs in to it. */

import { createHash, generateKeyPairSync, randomBytes } from 'node:crypto'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Provider } from 'oidc-provider'

export const CLIENT = 'plasma'
/** The browser names its user in this header, in place of a login form. */
const LOGIN_HEADER = 'x-login'
const EXPIRING = ['AccessToken', 'Grant', 'IdToken', 'Interaction', 'Session']

export class OidcIssuer {
  readonly #server: Server
  readonly url: string

  private constructor(server: Server) {
    this.#server = server
    this.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  }

  static async open(): Promise<OidcIssuer> {
    const server = createServer()
    await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
    const issuer = new OidcIssuer(server)
    const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
    const provider = new Provider(issuer.url, {
      clients: [
        {
          client_id: CLIENT,
          application_type: 'native',
          token_endpoint_auth_method: 'none',
          redirect_uris: ['http://127.0.0.1/callback'],
          grant_types: ['authorization_code'],
          response_types: ['code'],
        },
      ],
      findAccount: (_context: unknown, sub: string) => ({
        accountId: sub,
        claims: async () => ({ sub }),
      }),
      cookies: { keys: ['a test key'] },
      // The defaults of these four print warnings.
      adapter: newStore,
      jwks: { keys: [privateKey.export({ format: 'jwk' })] },
      ttl: Object.fromEntries(EXPIRING.map((model) => [model, 3600])),
      features: { devInteractions: { enabled: false } },
    })
    const serve = provider.callback()
    server.on('request', (request, response) =>
      request.url?.startsWith('/interaction/')
        ? logIn(provider, request, response)
        : serve(request, response),
    )
    return issuer
  }

  /** Follows `link`, logs in and consents. Returns the first redirect that leaves the issuer. */
  async browse(link: string, login: string): Promise<string> {
    const cookies = new Map<string, string>()
    let url = link
    for (let steps = 0; steps < 20; steps++) {
      if (!url.startsWith(this.url)) return url
      const cookie = [...cookies].map((pair) => pair.join('=')).join('; ')
      const headers = { cookie, [LOGIN_HEADER]: encodeURIComponent(login) }
      const response = await fetch(url, { redirect: 'manual', headers })
      for (const line of response.headers.getSetCookie()) {
        const [, name = '', value = ''] = /^([^=]+)=([^;]*)/.exec(line) ?? []
        cookies.set(name, value)
      }
      const location = response.headers.get('location')
      if (location === null) throw new Error(`no redirect: ${await response.text()}`)
      url = new URL(location, url).href
    }
    throw new Error('too many redirects at the issuer')
  }

  /** Runs the authorization code flow and returns the ID token. */
  async idToken(login: string): Promise<string> {
    const verifier = randomBytes(32).toString('base64url')
    const params = { client_id: CLIENT, redirect_uri: 'http://127.0.0.1:9/callback' }
    const link = new URLSearchParams({
      ...params,
      response_type: 'code',
      scope: 'openid',
      code_challenge: createHash('sha256').update(verifier).digest('base64url'),
      code_challenge_method: 'S256',
    })
    const callbackUrl = new URL(await this.browse(`${this.url}/auth?${link}`, login))
    const response = await fetch(`${this.url}/token`, {
      method: 'POST',
      body: new URLSearchParams({
        ...params,
        grant_type: 'authorization_code',
        code: callbackUrl.searchParams.get('code') ?? '',
        code_verifier: verifier,
      }),
    })
    const { id_token } = (await response.json()) as { readonly id_token: string }
    return id_token
  }

  close(): void {
    this.#server.closeAllConnections()
    this.#server.close()
  }
}

/** Logs the user in, and consents to the requested scope. */
async function logIn(
  provider: Provider,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const accountId = decodeURIComponent(String(request.headers[LOGIN_HEADER]))
  const { params } = await provider.interactionDetails(request, response)
  const grant = new provider.Grant({ accountId, clientId: CLIENT })
  grant.addOIDCScope(params.scope)
  const result = { login: { accountId }, consent: { grantId: await grant.save() } }
  await provider.interactionFinished(request, response, result)
}

/** Stores the records of one model. */
function newStore() {
  const records = new Map<string, { uid?: string; consumed?: number }>()
  return {
    upsert: async (id: string, record: object) => void records.set(id, record),
    find: async (id: string) => records.get(id),
    findByUid: async (uid: string) => [...records.values()].find((record) => record.uid === uid),
    consume: async (id: string) => void records.set(id, { ...records.get(id), consumed: 1 }),
    destroy: async (id: string) => void records.delete(id),
  }
}
