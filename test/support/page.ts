/** Makes an HTTP or HTTPS request to a node. */

import { request as plain } from 'node:http'
import { request as secure } from 'node:https'
import { text } from 'node:stream/consumers'
import type { ClientTls } from '../../src/client/endpoints.ts'

export interface PageRequest {
  /** `host:port`. */
  readonly address: string
  readonly path: string
  readonly method?: string
  readonly body?: string
  readonly headers?: Readonly<Record<string, string>>
  /** Bearer token. */
  readonly token?: string
  /** Undefined for plain HTTP. */
  readonly tls?: ClientTls | undefined
  readonly timeoutMs?: number
}

export interface PageResponse {
  readonly status: number
  readonly body: string
}

export function fetchPage(pageRequest: PageRequest): Promise<PageResponse> {
  const { address, path, method = 'GET', body, token, tls, timeoutMs } = pageRequest
  return new Promise((resolve, reject) => {
    const signal = timeoutMs === undefined ? undefined : AbortSignal.timeout(timeoutMs)
    const bearer = token === undefined ? {} : { authorization: `Bearer ${token}` }
    const headers = { ...pageRequest.headers, ...bearer }
    const options = { method, headers, agent: false, signal, ...tls }
    const request =
      tls === undefined
        ? plain(`http://${address}${path}`, options)
        : secure(`https://${address}${path}`, options)
    request.on('error', reject)
    request.on('response', (response) => {
      text(response).then((all) => resolve({ status: response.statusCode ?? 0, body: all }), reject)
    })
    request.end(body)
  })
}
