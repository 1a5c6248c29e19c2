/** Fetches a node's status over HTTP or HTTPS. */

import { existsSync, readFileSync } from 'node:fs'
import { get as getPlain, type IncomingMessage } from 'node:http'
import { get as getSecure, type RequestOptions } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { describeTlsError, NEEDS_TLS } from '../../client/handshake.ts'
import { advertisedAddress, localAddress, withoutZone } from '../../node/config/addresses.ts'
import type { NodeConfig } from '../../node/config/format.ts'
import type { StatusReport } from '../../node/telemetry/status-report.ts'
import { monitoringTokenFor } from '../../node/telemetry/status-report.ts'
import type { Credentials } from '../auth/credentials.ts'
import { credentialsOfNode } from '../auth/credentials.ts'

const REQUEST_TIMEOUT_MS = 2000

export interface StatusTarget {
  /** `http://host:port` or `https://host:port`. It is undefined if the node has no HTTP port. */
  readonly url: string | undefined
  /** Called for every request, because certificates may be rotated. */
  credentials(): Credentials | undefined
  readonly token?: string | undefined
}

export interface StatusResult<Report = StatusReport> {
  readonly report: Report | undefined
  /** Why there is no report, if the user can fix the cause. */
  readonly failure?: string | undefined
}

const AUTH_REQUIRED = 'authentication required; use --token or set PLASMA_TOKEN'
/** What helps if IAM cannot check a credential. The token from a node's config needs no check. */
const USE_OWN_CONFIG =
  'to see its status anyway, run plasma status in the directory of its config, without --token and PLASMA_TOKEN'
const NO_MAJORITY = `it is running, but has no contact with a majority of the voters, so it cannot check your credential; ${USE_OWN_CONFIG}`
const NO_STATUS = `it is running, but has not sent its status in time. If it has just started, it may be waiting for a majority of the voters, without which it cannot check your credential; ${USE_OWN_CONFIG}`
const NO_HTTP_PORT =
  'it has no HTTP port, so it cannot be asked; add http.port to its config, and restart it'

/** Returns why a page could not be fetched, or undefined if the node just does not answer. */
export function describePageError(error: NodeJS.ErrnoException, url: string): string | undefined {
  // A node completes the handshake before it looks at the revocations, so TLS reports no reason.
  const isDropped = url.startsWith('https:') && ['ECONNRESET', 'EPIPE'].includes(error.code ?? '')
  return isDropped
    ? "it has closed the connection; this command's certificate may be revoked"
    : describeTlsError(error)
}

/** Never rejects: the report is undefined if the node is unreachable or denies the request. */
export async function fetchStatus<Report = StatusReport>(
  { url, credentials, token }: StatusTarget,
  path = '/status',
  timeoutMs = REQUEST_TIMEOUT_MS,
): Promise<StatusResult<Report>> {
  if (url === undefined) return { report: undefined, failure: NO_HTTP_PORT }
  try {
    const { status, body } = await getPage(`${url}${path}`, credentials(), token, timeoutMs)
    if (status === 200) return { report: JSON.parse(body) as Report }
    if (body.includes('requires TLS')) return { report: undefined, failure: NEEDS_TLS }
    if (body.includes('policy is stale')) return { report: undefined, failure: NO_MAJORITY }
    return { report: undefined, failure: status === 401 ? AUTH_REQUIRED : body.trim() }
  } catch (error) {
    // Other errors need no text, because the node is shown as down.
    return { report: undefined, failure: describePageError(error as Error, url) }
  }
}

/**
 * Like `fetchStatus`, but also tells a node that is down from one that runs and withholds its
 * status. The page `/version` shows that, because it needs neither a credential nor a majority.
 */
export async function fetchStatusOrLiveness(
  target: StatusTarget,
): Promise<StatusResult & { readonly isRunning?: true }> {
  const [status, version] = await Promise.all([
    fetchStatus(target),
    fetchStatus<object>(target, '/version'),
  ])
  if (status.report !== undefined || version.report === undefined) return status
  return { report: undefined, failure: status.failure ?? NO_STATUS, isRunning: true }
}

/**
 * How to reach a configured node. By default its own certificate and secret authenticate the
 * request.
 */
export const targetOf = (
  config: NodeConfig,
  given?: Credentials,
  token?: string,
): StatusTarget => ({
  url: config.http.isClosed ? undefined : httpUrl(config),
  credentials: () => given ?? credentialsOfNode(config),
  token: token || monitoringTokenFor(config),
})

/** The node's HTTP URL, from its config or, if the port is 0, from its `ready.json`. */
export function httpUrl({ data, http, tls }: NodeConfig): string {
  const scheme = tls !== undefined && http.tls ? 'https' : 'http'
  // If the node's data directory is not here, the command probably runs on another machine than the
  // node.
  if (http.advertise !== undefined && http.port !== 0 && !existsSync(data))
    return `${scheme}://${advertisedAddress(http, '')}`
  const written = http.port === 0 ? readReady(data)?.http : undefined
  return `${scheme}://${written ?? localAddress(http.host, http.port)}`
}

export async function getPage(
  url: string,
  credentials: Credentials | undefined,
  token?: string,
  timeoutMs = REQUEST_TIMEOUT_MS,
): Promise<{ readonly status: number; readonly body: string }> {
  const response = await get(url, {
    ...credentials,
    signal: AbortSignal.timeout(timeoutMs),
    ...(token && { headers: { authorization: `Bearer ${token}` } }),
  })
  return { status: response.statusCode ?? 0, body: await text(response) }
}

function get(text: string, given: RequestOptions): Promise<IncomingMessage> {
  // A URL cannot hold the zone of an IPv6 address, but a socket needs it.
  const hostname = /\[([^\]]+%[^\]]+)\]/.exec(text)?.[1]
  const url = hostname === undefined ? text : text.replace(hostname, withoutZone(hostname))
  const options = hostname === undefined ? given : { ...given, hostname }
  return new Promise((resolve, reject) => {
    const request = url.startsWith('https:')
      ? getSecure(url, { allowPartialTrustChain: true, ...options, agent: false }, resolve)
      : getPlain(url, { ...options, agent: false }, resolve)
    request.on('error', reject)
  })
}

function readReady(data: string): { http: string } | undefined {
  try {
    return JSON.parse(readFileSync(join(data, 'ready.json'), 'utf8')) as { http: string }
  } catch {
    return undefined
  }
}
