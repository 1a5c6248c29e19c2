/** A minimal HTTP/1.1 router, with helpers for request bodies and responses. */

import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import type { Log } from '../base/ports.ts'

export interface HttpResponse {
  readonly status: number
  readonly type: string
  /** An iterable is streamed: each chunk is produced after the previous one was written. */
  readonly body: string | AsyncIterable<string>
  readonly headers?: Readonly<Record<string, string>>
}

export interface HttpRequest {
  readonly method: string
  readonly url: URL
  readonly request: IncomingMessage
}

export type HttpHandler = (request: HttpRequest) => Promise<HttpResponse>

const TEXT = 'text/plain; charset=utf-8'
const JSON_TYPE = 'application/json'

export const text = (status: number, body: string): HttpResponse => ({ status, type: TEXT, body })

/** Bigints are written as strings. */
export const json = (status: number, value: object): HttpResponse => ({
  status,
  type: JSON_TYPE,
  body: `${JSON.stringify(value, (_key, part) => (typeof part === 'bigint' ? String(part) : part))}\n`,
})

const NOT_FOUND = text(404, '404 page not found\n')

/** Rejects other methods with the same response as Go's HTTP server, and thus etcd. */
export function onlyMethod(method: string, handler: HttpHandler): HttpHandler {
  return async (request) => {
    if (request.method === method) return handler(request)
    return { ...text(405, 'Method Not Allowed\n'), headers: { allow: method } }
  }
}

/**
 * Handlers by path. A path that ends with a slash also matches everything below it; the longest
 * match wins.
 */
export type HttpRoutes = Readonly<Record<string, HttpHandler>>

export function serve(routes: HttpRoutes, log: Log): RequestListener {
  return (request, response) => {
    const url = urlOf(request)
    const handler = url && findHandler(routes, url.pathname)
    if (!url || !handler) {
      void send(response, NOT_FOUND)
      return
    }
    handler({ method: request.method ?? '', url, request })
      .then((result) => send(response, result))
      .catch((error: unknown) => {
        if (isDisconnect(error)) return
        log.error({ error, path: url.pathname }, 'HTTP handler failed')
        // Part of the response was already sent, so closing the connection is the only way to
        // signal the failure.
        if (response.headersSent) response.destroy()
        else void send(response, text(500, `${error instanceof Error ? error.message : error}\n`))
      })
  }
}

const isDisconnect = (error: unknown): boolean =>
  error instanceof Error && 'code' in error && error.code === 'ERR_STREAM_PREMATURE_CLOSE'

function urlOf(request: IncomingMessage): URL | undefined {
  const url = `http://here${request.url ?? '/'}`
  return URL.canParse(url) ? new URL(url) : undefined
}

function findHandler(routes: HttpRoutes, path: string): HttpHandler | undefined {
  if (Object.hasOwn(routes, path)) return routes[path]
  for (let slash = path.lastIndexOf('/'); slash > 0; slash = path.lastIndexOf('/', slash - 1)) {
    const parent = path.slice(0, slash + 1)
    if (Object.hasOwn(routes, parent)) return routes[parent]
  }
  return undefined
}

async function send(
  response: ServerResponse,
  { status, type, body, headers }: HttpResponse,
): Promise<void> {
  const isText = typeof body === 'string'
  response.writeHead(status, {
    'content-type': type,
    'x-content-type-options': 'nosniff',
    ...(isText && { 'content-length': Buffer.byteLength(body) }),
    ...headers,
  })
  if (isText) response.end(body)
  else await pipeline(Readable.from(body, { highWaterMark: 1 }), response)
}

/**
 * A body up to this many times the limit is read to its end, because many clients read no response
 * before that.
 */
const DRAIN_FACTOR = 4

/**
 * Reads a request body. Resolves with undefined if it exceeds `maxBytes`, immediately if
 * Content-Length does. The connection is closed if the body is far too large.
 */
export function readBody(request: IncomingMessage, maxBytes: number): Promise<Buffer | undefined> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = []
    let bytes = 0
    if (Number(request.headers['content-length'] ?? 0) > maxBytes) resolve(undefined)
    request.on('data', (chunk: Buffer) => {
      bytes += chunk.length
      if (bytes <= maxBytes) chunks.push(chunk)
      else if (bytes > DRAIN_FACTOR * maxBytes) request.destroy()
      else chunks.length = 0
    })
    request.on('end', () => resolve(bytes > maxBytes ? undefined : Buffer.concat(chunks)))
    request.on('error', reject)
  })
}

/** Headers for sensitive responses, which must not be cached or embedded by other sites. */
export const PRIVATE_HEADERS = {
  'cache-control': 'no-store',
  pragma: 'no-cache',
  'content-security-policy': "default-src 'none'; frame-ancestors 'none'",
  'strict-transport-security': 'max-age=31536000',
}
