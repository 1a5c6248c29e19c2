/**
 * Tests whether an endpoint accepts a gRPC connection, and says why not. gRPC itself does not tell.
 */

import { X509Certificate } from 'node:crypto'
import { connect as connectPlain, isIP } from 'node:net'
import { connect as connectTls } from 'node:tls'

/**
 * A client's TLS settings, like etcdctl's `--cacert`, `--cert` and `--key`. Each value is PEM text,
 * not a path.
 */
export interface ClientTls {
  /** The CAs that verify server certificates. Default: Node's trust store. */
  readonly ca?: string | undefined
  /** The client certificate, for mutual TLS. */
  readonly cert?: string | undefined
  readonly key?: string | undefined
}

/** An intermediate CA is a trust anchor too, as for etcdctl. */
export const contextOptionsOf = ({ ca, cert, key }: ClientTls) => ({
  ...(ca && { ca, allowPartialTrustChain: true }),
  cert,
  key,
})

export const hostOf = (endpoint: string): string =>
  endpoint.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1')

export const NEEDS_TLS =
  "the port requires TLS; pass its CA's certificate with --cacert, or in a program with the option tls"
export const NOTHING_LISTENS = 'nothing listens on the port'
const NOT_TLS = 'the port does not use TLS; leave out https://, --cacert, --cert and --key'
const NOT_GRPC = 'the port does not serve gRPC; use the client port, by default 2379'
const NO_ANSWER = 'it does not answer; check the node, and the network to it'

const NETWORK_PROBLEMS: Readonly<Record<string, string>> = {
  ECONNREFUSED: NOTHING_LISTENS,
  ENOTFOUND: 'the host name is unknown',
  EAI_AGAIN: 'the host name cannot be resolved now',
  EHOSTUNREACH: 'the host is unreachable',
  ENETUNREACH: 'the network is unreachable',
  ETIMEDOUT: NO_ANSWER,
}

const TIMEOUT_MS = 2000
/** HTTP/2's preface, with an empty SETTINGS frame. */
const PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0'
const SETTINGS_FRAME = 4

interface Handshake {
  /** Whether TLS was established. */
  readonly isSecure: boolean
  /** The first bytes from the server. */
  readonly reply?: Buffer
  readonly error?: NodeJS.ErrnoException
}

/** Resolves to what is wrong, or to undefined if a new connection works. Never rejects. */
export async function findProblem(
  endpoint: string,
  tls: ClientTls | undefined,
): Promise<string | undefined> {
  const { isSecure, reply, error } = await shakeHands(endpoint, tls)
  if (reply?.[3] === SETTINGS_FRAME) return undefined
  const known = error && (NETWORK_PROBLEMS[error.code ?? ''] ?? describeTlsError(error, tls))
  if (known) return known
  if (isSecure) return reply ? NOT_GRPC : clientCertificateProblem(tls)
  // Servers answer the wrong protocol in many ways, so try the other one.
  const other = await shakeHands(endpoint, tls ? undefined : {})
  if (tls && other.reply) return NOT_TLS
  const tlsProblem = other.error && describeTlsError(other.error)
  if (!tls && (other.isSecure || (tlsProblem && tlsProblem !== NOT_TLS))) return NEEDS_TLS
  return reply ? NOT_GRPC : `the handshake failed (${error?.code ?? 'the connection was closed'})`
}

/** Returns undefined for other errors. */
export function describeTlsError(
  { code = '', message }: NodeJS.ErrnoException,
  tls?: ClientTls,
): string | undefined {
  if (/wrong version number|packet length too long/.test(message)) return NOT_TLS
  if (code.endsWith('NO_APPLICATION_PROTOCOL')) return NOT_GRPC
  if (/ALERT.*(CERTIFICATE|UNKNOWN_CA)/.test(code)) return clientCertificateProblem(tls)
  if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID') {
    const state = code === 'CERT_HAS_EXPIRED' ? 'has expired' : 'is not valid yet'
    return `the server certificate or its CA ${state}; renew it, or correct this machine's clock`
  }
  if (code.endsWith('ALTNAME_INVALID')) {
    const reason = message.replace(/^.*?altnames: /, '').replace(/\p{Cc}/gu, '?')
    return `the server certificate is for another name (${reason}); connect by a name that it lists, or reissue it`
  }
  if (!/CERT|SIGNATURE/.test(code)) return undefined
  return `the server certificate is not trusted (${code}); pass its CA's certificate with --cacert, or in a program with the option tls`
}

function clientCertificateProblem({ cert }: ClientTls = {}): string {
  return cert && new X509Certificate(cert).validToDate.getTime() < Date.now()
    ? 'the client certificate has expired; pass a new one with --cert and --key'
    : "client certificate missing or rejected; pass one from the server's CA with --cert and --key"
}

async function shakeHands(endpoint: string, tls: ClientTls | undefined): Promise<Handshake> {
  const host = hostOf(endpoint)
  const address = { host, port: Number(/:(\d+)$/.exec(endpoint)?.[1] ?? 443) }
  const name = isIP(host) === 0 && { servername: host }
  let isSecure = false
  const result = await new Promise<Omit<Handshake, 'isSecure'>>((resolve) => {
    const socket = tls
      ? connectTls({ ...address, ...name, ...contextOptionsOf(tls), ALPNProtocols: ['h2'] })
      : connectPlain(address)
    const end = (outcome: Omit<Handshake, 'isSecure'>): void => {
      resolve(outcome)
      socket.destroy()
    }
    socket.setTimeout(TIMEOUT_MS, () => {
      end({ error: Object.assign(new Error('timed out'), { code: 'ETIMEDOUT' }) })
    })
    socket.once(tls ? 'secureConnect' : 'connect', () => {
      isSecure = tls !== undefined
      socket.write(PREFACE, 'latin1')
    })
    socket.on('data', (reply: Buffer) => end({ reply }))
    socket.on('error', (error) => end({ error })).on('close', () => end({}))
  }).catch((error: Error) => ({ error }))
  return { ...result, isSecure }
}
