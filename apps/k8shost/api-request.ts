/** A request to a Kubernetes API server. */

import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { type RequestOptions, request } from 'node:https'

const TIMEOUT_MS = 10_000
const MAX_BODY_CHARS = 64 * 1024

/** Sends a GET, or a POST if there is a `body`. Truncates the response. Rejects after 10 s. */
export async function requestApi(
  url: string,
  options: RequestOptions,
  body?: object,
): Promise<{ readonly status: number; readonly text: string }> {
  const sent = request(url, {
    ...options,
    method: body === undefined ? 'GET' : 'POST',
    headers: { ...options.headers, 'content-type': 'application/json' },
    agent: false,
    signal: AbortSignal.timeout(TIMEOUT_MS),
  })
  // An error after the response also ends the response.
  sent.on('error', () => {}).end(body && JSON.stringify(body))
  const [response] = (await once(sent, 'response')) as [IncomingMessage]
  let text = ''
  for await (const chunk of response.setEncoding('utf8')) {
    text = (text + chunk).slice(0, MAX_BODY_CHARS)
  }
  return { status: response.statusCode ?? 0, text }
}
