/** The client side of a Kubernetes API server: a request, and the kubeconfig format. */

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

export const base64 = (text: string): string => Buffer.from(text).toString('base64')

/** A config with one cluster, user and context, all called `name`. `ca` is in PEM. */
export const kubeconfigOf = (name: string, server: string, ca: string, user: object): object => ({
  apiVersion: 'v1',
  kind: 'Config',
  clusters: [{ name, cluster: { server, 'certificate-authority-data': base64(ca) } }],
  users: [{ name, user }],
  contexts: [{ name, context: { cluster: name, user: name } }],
  'current-context': name,
})
