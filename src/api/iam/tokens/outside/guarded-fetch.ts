/**
 * Fetches a page that a stranger may have named. Only over https, only from public addresses or an origin that an administrator
 * opened, no redirects, small and soon. The address that was judged is the one that is connected to.
 */

import { lookup as resolve } from 'node:dns'
import { type IncomingMessage, request as requestPlain } from 'node:http'
import { type RequestOptions, request as requestSecure } from 'node:https'
import { isIP, type LookupFunction } from 'node:net'
import { isForbidden } from './forbidden-addresses.ts'

const BYTES_MAX = 256 * 1024
const PATIENCE_MS = 5_000

/** The page cannot be had, or must not be. */
export class FetchRefused extends Error {
  override readonly name = 'FetchRefused'
}

export type FetchJson = (url: string, origins: readonly string[]) => Promise<unknown>

/** `origins`: inside the house, opened by an administrator. Rejects with `FetchRefused`. */
export const fetchJson: FetchJson = async (text, origins) => {
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (url === undefined) throw new FetchRefused(`${text} is no address`)
  const isOpened = origins.includes(url.origin)
  refusePlain(url, isOpened)
  const host = url.hostname.replace(/^\[|\]$/g, '')
  // Nobody is asked for the address of what is one.
  if (isIP(host) !== 0 && isForbidden(host, isOpened)) throw forbidden(url)
  const response = await get(url, { lookup: guardedLookup(url, isOpened) })
  if (response.statusCode !== 200) {
    response.destroy()
    throw new FetchRefused(`${url.origin} answered ${response.statusCode}; only 200 will do`)
  }
  try {
    return JSON.parse(await textOf(response)) as unknown
  } catch (error) {
    if (error instanceof SyntaxError) throw new FetchRefused(`${url.origin} did not return JSON`)
    throw refused(url, error as Error)
  }
}

/** Plain text is for what does not leave this machine. */
function refusePlain({ protocol, hostname, origin }: URL, isOpened: boolean): void {
  if (protocol === 'https:') return
  const isHere = ['127.0.0.1', 'localhost', '[::1]'].includes(hostname)
  if (protocol !== 'http:' || !isHere || !isOpened) {
    throw new FetchRefused(`${origin} must be https`)
  }
}

const guardedLookup =
  (url: URL, isOpened: boolean): LookupFunction =>
  (host, options, done) => {
    resolve(host, { ...options, all: true }, (error, found) => {
      if (error) return done(error, [])
      const bad = found.find(({ address }) => isForbidden(address, isOpened))
      if (bad !== undefined) return done(forbidden(url), [])
      const [first] = found
      if (options.all === true) done(null, found)
      else done(null, first?.address ?? '', first?.family)
    })
  }

/** Callers that are not authenticated see these messages, so they contain no resolved address. */
const forbidden = ({ origin }: URL): FetchRefused =>
  new FetchRefused(`${origin} has a private address; add it to the issuer with --origin`)

function get(url: URL, options: RequestOptions): Promise<IncomingMessage> {
  return new Promise((done, fail) => {
    const request = url.protocol === 'https:' ? requestSecure : requestPlain
    const signal = AbortSignal.timeout(PATIENCE_MS)
    // Kubernetes serves its keys only as the second type, and some firewalls block requests without a user agent.
    const headers = { accept: 'application/json, application/jwk-set+json', 'user-agent': 'plasma' }
    request(url, { ...options, headers, signal, agent: false }, done)
      .on('error', (error) => fail(refused(url, error)))
      .end()
  })
}

async function textOf(response: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of response as AsyncIterable<Buffer>) {
    bytes += chunk.length
    if (bytes > BYTES_MAX) throw new FetchRefused(`the page is larger than ${BYTES_MAX} bytes`)
    chunks.push(chunk)
  }
  // Unlike `toString`, this drops a byte order mark.
  return new TextDecoder().decode(Buffer.concat(chunks))
}

const refused = ({ origin }: URL, error: NodeJS.ErrnoException): FetchRefused =>
  error instanceof FetchRefused ? error : new FetchRefused(`${origin}: ${error.code ?? error.name}`)
