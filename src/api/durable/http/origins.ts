/**
 * Decides which web pages may use the actors' HTTP API. A browser sends some requests without asking first, so those
 * of other origins are rejected, not only denied their CORS headers.
 */

import { isIP } from 'node:net'
import { Code, Status } from '../../../rpc/grpc/status.ts'
import type { HeaderFields } from '../../../rpc/transport.ts'

export interface OriginOptions {
  readonly allowedOrigins: readonly string[]
  /** Requests need no credentials. */
  readonly isOpen: boolean
}

const COMMON = { 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' }

export const PREFLIGHT_HEADERS = {
  'access-control-allow-headers': 'authorization, content-type, idempotency-key, last-event-id',
  'access-control-max-age': '7200',
}

const FOREIGN_ORIGIN = new Status(
  Code.PERMISSION_DENIED,
  'web pages of this origin are not allowed; add it to client.allowedOrigins',
)
const FOREIGN_HOST = new Status(
  Code.PERMISSION_DENIED,
  'with "access: open", the Host of a GET request must be an IP address, localhost, or in client.allowedOrigins',
)
const EMBEDDED = new Status(
  Code.PERMISSION_DENIED,
  'a web page must use CORS, as fetch and EventSource do by default',
)

/** An image, a frame or a `no-cors` fetch has no Origin. It could hold a stream open, and time its events. */
const isEmbedded = (headers: HeaderFields): boolean =>
  /^(cross|same)-site$/.test(headers['sec-fetch-site'] ?? '') &&
  headers['sec-fetch-dest'] !== 'document'

export class Origins {
  readonly #origins: ReadonlySet<string>
  /** Undefined if any is accepted. */
  readonly #hosts: ReadonlySet<string> | undefined

  constructor({ allowedOrigins, isOpen }: OriginOptions) {
    const hosts = allowedOrigins.map((origin) => new URL(origin).hostname)
    this.#origins = new Set(allowedOrigins)
    this.#hosts = isOpen ? new Set(['localhost', ...hosts]) : undefined
  }

  /**
   * A page can make its own host name resolve to this node (DNS rebinding). Its POST requests still have an Origin, but
   * its GET requests show only that name.
   */
  check(headers: HeaderFields): Status | undefined {
    const { origin, host = headers[':authority'] ?? '' } = headers
    if (origin !== undefined) return this.#origins.has(origin) ? undefined : FOREIGN_ORIGIN
    if (isEmbedded(headers)) return EMBEDDED
    if (this.#hosts === undefined || headers[':method'] !== 'GET') return undefined
    const name = host.replace(/:\d*$/, '').toLowerCase()
    return this.#hosts.has(name) || isIP(name.replace(/^\[|\]$/g, '')) ? undefined : FOREIGN_HOST
  }

  /** The headers of every response to a request. None is cached, so none needs Vary. */
  responseHeaders({ origin = '' }: HeaderFields): HeaderFields {
    return this.#origins.has(origin) ? { ...COMMON, 'access-control-allow-origin': origin } : COMMON
  }
}
