/**
 * Serves the examples' pages, and stands in for an identity provider.
 * FOR DEVELOPMENT ONLY: it gives anyone a token for any name.
 */

import { createPrivateKey, createPublicKey, generateKeyPairSync, type KeyObject } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { dirname, join } from 'node:path'
import { build } from 'esbuild'
import { SignJWT } from 'jose'

const EXAMPLES = join(import.meta.dirname, '..')
/** The ports for end users of the nodes in this directory. */
const ENDPOINTS = [2381, 2481, 2581].map((port) => `http://127.0.0.1:${port}`)

export async function startSite(port: number, keyFile: string, tokenSeconds = 600) {
  const key = loadKey(keyFile)
  const routes: Record<string, (query: URLSearchParams) => Promise<Response> | Response> = {
    '/agent/': () => file('agent/page/index.html', 'text/html'),
    '/agent/main.js': () => bundle('agent/page/main.tsx'),
    '/text/': () => file('text/page/index.html', 'text/html'),
    '/text/main.js': () => bundle('text/page/main.ts'),
    '/style.css': () => file('web/page/style.css', 'text/css'),
    '/endpoints': () => Response.json(ENDPOINTS),
    '/.well-known/openid-configuration': () =>
      Response.json({ issuer: url, jwks_uri: `${url}/jwks.json` }),
    '/jwks.json': () => Response.json({ keys: [createPublicKey(key).export({ format: 'jwk' })] }),
    async '/token'(query) {
      const token = await new SignJWT({ iss: url, aud: 'examples', sub: query.get('user') ?? '' })
        .setProtectedHeader({ alg: 'ES256' })
        .setIssuedAt()
        .setExpirationTime(`${tokenSeconds}s`)
        .sign(key)
      return Response.json({ token, lifeMs: tokenSeconds * 1000 })
    },
  }

  const server = createServer(async (request, response) => {
    try {
      const { pathname, searchParams } = new URL(request.url ?? '', url)
      const answer = (await routes[pathname]?.(searchParams)) ?? new Response('', { status: 404 })
      response.writeHead(answer.status, Object.fromEntries(answer.headers)).end(await answer.text())
    } catch (error) {
      response.writeHead(500).end(String(error))
    }
  })
  await once(server.listen(port, '127.0.0.1'), 'listening')
  const url: string = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return { url, close: () => server.close().closeAllConnections() }
}

/** The key outlives a restart, so that the tokens of open pages stay valid. */
function loadKey(path: string): KeyObject {
  if (!existsSync(path)) {
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 })
  }
  return createPrivateKey(readFileSync(path))
}

const file = (path: string, type: string): Response =>
  new Response(readFileSync(join(EXAMPLES, path)), { headers: { 'content-type': type } })

/** For each request, so that a reload shows your changes. */
async function bundle(path: string): Promise<Response> {
  const { outputFiles } = await build({
    entryPoints: [join(EXAMPLES, path)],
    bundle: true,
    format: 'esm',
    jsx: 'automatic',
    // A clone of Plasma's repository has the package's sources instead of its build.
    conditions: import.meta.resolve('plasma-cluster/browser').endsWith('.ts')
      ? ['plasma-source']
      : [],
    write: false,
  })
  return new Response(outputFiles[0]?.text, { headers: { 'content-type': 'text/javascript' } })
}
