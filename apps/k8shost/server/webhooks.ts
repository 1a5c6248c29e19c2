/** The TokenReview and SubjectAccessReview webhooks of one control plane, which IAM decides. */

import { randomBytes, timingSafeEqual } from 'node:crypto'
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { z } from 'plasma/actors'
import { CallFailed, type PlasmaClient } from 'plasma/chainfire'
import type { CertificateWithKey, Log } from 'plasma/cli'
import { PrincipalKind } from 'plasma/iam'
import { API_RESOURCE } from '../names.ts'
import { connectPermission, type Permission, permissionFor, requestSchema } from '../permissions.ts'

/** Starts the name of every IAM user, so that none can be one of Kubernetes' `system:` users. */
export const USER_PREFIX = 'plasma:'
const SCOPE_EXTRA = 'plasma/scope'
const MAX_BODY_BYTES = 64 * 1024
const MAX_REVIEWS_IN_FLIGHT = 256

const PRINCIPAL_KINDS = new Map<string, PrincipalKind>([
  ['user', PrincipalKind.USER],
  ['service-account', PrincipalKind.SERVICE_ACCOUNT],
  ['federated', PrincipalKind.FEDERATED],
])
/** Without a context, conditions would see the server's address as the user's. */
const NO_CONTEXT = { sourceIp: '', timestamp: 0n, httpMethod: '', requestPath: '', metadata: {} }

const reviewSchema = z.discriminatedUnion('kind', [
  z.object({
    apiVersion: z.string(),
    kind: z.literal('TokenReview'),
    spec: z.object({ token: z.string().default('') }),
  }),
  z.object({
    apiVersion: z.string(),
    kind: z.literal('SubjectAccessReview'),
    spec: requestSchema.extend({
      user: z.string().default(''),
      extra: z.record(z.string(), z.array(z.string())).default({}),
    }),
  }),
])
type AccessSpec = Extract<z.infer<typeof reviewSchema>, { kind: 'SubjectAccessReview' }>['spec']

export interface Webhooks {
  readonly url: string
  /** The bearer token that the API server must present. */
  readonly token: string
  close(): void
}

/** Listens on a free loopback port. `key` is the control plane's `ORG/PROJECT/NAME`. */
export async function serveWebhooks(
  client: PlasmaClient,
  key: string,
  certificate: CertificateWithKey,
  log: Log,
): Promise<Webhooks> {
  const token = randomBytes(32).toString('hex')
  const expected = Buffer.from(`Bearer ${token}`)
  let inFlight = 0

  async function respond(request: IncomingMessage): Promise<[number, object?]> {
    const given = Buffer.from(request.headers.authorization ?? '')
    if (given.length !== expected.length || !timingSafeEqual(given, expected)) return [401]
    if (inFlight >= MAX_REVIEWS_IN_FLIGHT) return [429]
    inFlight++
    try {
      const review = reviewSchema.safeParse(await readJson(request)).data
      if (review === undefined) return [400]
      const status = await (review.kind === 'TokenReview'
        ? reviewToken(client, key, review.spec.token)
        : reviewAccess(client, key, review.spec))
      return [200, { apiVersion: review.apiVersion, kind: review.kind, status }]
    } catch (error) {
      log.warn({ error }, 'IAM did not decide a review')
      return [503]
    } finally {
      inFlight--
    }
  }

  const server = createServer(certificate, async (request, response) => {
    const [code, body = {}] = await respond(request)
    response.writeHead(code, { 'content-type': 'application/json' }).end(JSON.stringify(body))
  })
  // The API server closes idle connections first, so that no review meets a closing one.
  server.keepAliveTimeout = 120_000
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  return { url, token, close: () => server.close().closeAllConnections() }
}

/** Returns undefined if the body is too large, or is not JSON. */
async function readJson(request: IncomingMessage): Promise<unknown> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of request as AsyncIterable<Buffer>) {
    bytes += chunk.length
    if (bytes <= MAX_BODY_BYTES) chunks.push(chunk)
  }
  try {
    return bytes > MAX_BODY_BYTES ? undefined : JSON.parse(Buffer.concat(chunks).toString())
  } catch {
    return undefined
  }
}

async function reviewToken(client: PlasmaClient, key: string, token: string): Promise<object> {
  const identity = await identityOf(client, token)
  if (identity === undefined) return { authenticated: false }
  const { principal, scope } = identity
  const { allowed } = await decide(client, key, principal, scope, connectPermission(key))
  if (!allowed) return { authenticated: false }
  const user = { username: USER_PREFIX + principal, extra: { [SCOPE_EXTRA]: [scope] } }
  return { authenticated: true, user }
}

/** Returns undefined if IAM does not accept the credential. */
export async function identityOf(
  client: PlasmaClient,
  token: string,
): Promise<{ readonly principal: string; readonly scope: string } | undefined> {
  if (!/^[!-~]{1,8192}$/.test(token)) return undefined
  try {
    const identity = await client.tokens.whoAmI({ token })
    return identity.principal === '' ? undefined : identity
  } catch (error) {
    if (error instanceof CallFailed && error.codeName === 'UNAUTHENTICATED') return undefined
    throw error
  }
}

/** If IAM neither allows nor forbids the request, RBAC decides. */
async function reviewAccess(client: PlasmaClient, key: string, spec: AccessSpec): Promise<object> {
  if (!spec.user.startsWith(USER_PREFIX)) return { allowed: false }
  const principal = spec.user.slice(USER_PREFIX.length)
  const scope = spec.extra[SCOPE_EXTRA]?.[0] ?? ''
  const permission = permissionFor(key, spec)
  const { allowed, reason } = await decide(client, key, principal, scope, permission)
  if (allowed) return { allowed }
  return {
    allowed,
    denied: reason !== 'no-permission',
    reason: `IAM does not allow ${permission.action} on ${API_RESOURCE}/${permission.id} (${reason})`,
  }
}

async function decide(
  client: PlasmaClient,
  key: string,
  principal: string,
  scope: string,
  { action, id, attributes }: Permission,
): Promise<{ readonly allowed: boolean; readonly reason: string }> {
  const [kindName = '', ...rest] = principal.split('/')
  const kind = PRINCIPAL_KINDS.get(kindName)
  if (kind === undefined) return { allowed: false, reason: 'malformed' }
  const [orgId = '', projectId = ''] = key.split('/')
  const scalars = Object.entries(attributes).map(
    ([name, value]) => [name, { value: { $case: 'text', value } }] as const,
  )
  const resource = { kind: API_RESOURCE, id, orgId, projectId, ownerId: '', labels: {} }
  return client.iam.authorize({
    principal: { kind, id: rest.join('/') },
    action,
    resource: { ...resource, attributes: Object.fromEntries(scalars) },
    scope,
    context: NO_CONTEXT,
    consistency: undefined,
  })
}
