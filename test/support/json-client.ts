/** Sends requests to a JSON gateway, over HTTP/1.1 or HTTP/2, without interpreting them. */

import { once } from 'node:events'
import { request } from 'node:http'
import { connect } from 'node:http2'
import { createInterface } from 'node:readline'
import type { Readable, Writable } from 'node:stream'
import { text } from 'node:stream/consumers'
import type { DescMethod } from '@bufbuild/protobuf'
import { ETCD_JSON_API } from '../../src/api/chainfire/json-routes.ts'
import { describeMethod } from '../../src/rpc/json/messages.ts'

/** Every path of the gateway, with its method as `package.Service/Method`. */
export const JSON_PATHS: readonly { path: string; rpc: string; type: DescMethod }[] =
  ETCD_JSON_API.routes.map(({ path, rpc }) => ({
    path: `/v3/${path}`,
    rpc,
    type: describeMethod(rpc),
  }))

export interface JsonOptions {
  readonly version?: 1 | 2
  readonly method?: string
  readonly headers?: Readonly<Record<string, string>>
}

export interface JsonResponse {
  readonly status: number
  readonly headers: Readonly<Record<string, unknown>>
  readonly body: Readable
}

export interface JsonExchange {
  /** The request body. */
  readonly input: Writable
  readonly response: Promise<JsonResponse>
  /** Closes the connection. */
  close(): void
}

/** Starts a request on its own connection. */
export function openJson(endpoint: string, path: string, options: JsonOptions = {}): JsonExchange {
  const { version = 1, method = 'POST', headers = {} } = options
  if (version === 1) {
    const sent = { method, headers: { connection: 'keep-alive', ...headers }, agent: false }
    const input = request(`http://${endpoint}${path}`, sent).on('error', () => {})
    const response = once(input, 'response').then(([body]) => ({
      status: body.statusCode,
      headers: body.headers,
      body: body.on('error', () => {}),
    }))
    response.catch(() => {})
    return { input, response, close: () => input.destroy() }
  }
  const session = connect(`http://${endpoint}`, { maxSessionMemory: 256 }).on('error', () => {})
  const fields = { ':method': method, ':path': path, ...headers }
  const input = session.request(fields, { endStream: false }).on('error', () => {})
  const response = once(input, 'response').then(([received]) => ({
    status: received[':status'],
    headers: received,
    body: input,
  }))
  response.catch(() => {})
  return { input, response, close: () => session.destroy() }
}

/** Resolves when the response has ended. An object is sent as JSON. */
export async function postJson(
  endpoint: string,
  path: string,
  body: string | Buffer | object,
  options?: JsonOptions,
) {
  const exchange = openJson(endpoint, path, options)
  try {
    exchange.input.end(
      typeof body === 'string' || Buffer.isBuffer(body) ? body : JSON.stringify(body),
    )
    const response = await exchange.response
    return { status: response.status, headers: response.headers, text: await text(response.body) }
  } finally {
    exchange.close()
  }
}

/** The lines of a streamed response. */
export const linesOf = ({ body }: JsonResponse): AsyncIterableIterator<string> =>
  createInterface({ input: body })
    .on('error', () => {})
    [Symbol.asyncIterator]()

export const base64 = (text: string): string => Buffer.from(text, 'latin1').toString('base64')
