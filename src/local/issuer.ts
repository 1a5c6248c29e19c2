/** A stand-in for the identity provider of end users. */

import { generateKeyPairSync, sign } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'

const AUDIENCE = 'plasma'
const TOKEN_SECONDS = 3600

export interface Issuer {
  readonly config: { readonly issuer: string; readonly jwks: string; readonly audience: string }
  /** The config overrides with which a node accepts its tokens. */
  readonly sets: readonly string[]
  tokenOf(user: string): string
  close(): void
}

export async function startIssuer(): Promise<Issuer> {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const keys = JSON.stringify({ keys: [publicKey.export({ format: 'jwk' })] })
  const server = createServer((_, response) => response.end(keys))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const iss = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const config = { issuer: iss, jwks: iss, audience: AUDIENCE }
  return {
    config,
    sets: Object.entries(config).map(([key, value]) => `users.${key}=${value}`),
    tokenOf(sub) {
      const iat = Math.floor(Date.now() / 1000)
      const text = [{ alg: 'ES256' }, { iss, aud: AUDIENCE, sub, iat, exp: iat + TOKEN_SECONDS }]
        .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
        .join('.')
      const key = { key: privateKey, dsaEncoding: 'ieee-p1363' } as const
      return `${text}.${sign('sha256', Buffer.from(text), key).toString('base64url')}`
    },
    close: () => server.close().closeAllConnections(),
  }
}
