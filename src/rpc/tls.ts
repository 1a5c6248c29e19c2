/**
 * TLS termination for gRPC and HTTP: performs the handshake on accepted sockets and verifies client
 * certificates. A failed handshake affects only its connection.
 */

import { constants, X509Certificate } from 'node:crypto'
import type { Socket } from 'node:net'
import {
  createSecureContext,
  createServer,
  type Server,
  type TLSSocket,
  type TlsOptions,
} from 'node:tls'
import { CertifiedClients, type ClientTrust } from './certified-clients.ts'
import { connectionId } from './transport.ts'

/** Certificates and key in PEM. */
export interface TlsIdentity extends ClientTrust {
  readonly key: string
  /** `optional` accepts a client without a certificate, but not one with an invalid certificate. */
  readonly clientAuth: 'none' | 'optional' | 'required'
}

const HANDSHAKE_TIMEOUT_MS = 10_000

export interface TlsAcceptorOptions {
  readonly identity: TlsIdentity
  /** ALPN protocols, most preferred first. */
  readonly protocols: readonly string[]
  /** Defaults to 10 s. */
  readonly handshakeMs?: number
  /** Receives each connection after a successful handshake. */
  onConnection(socket: TLSSocket): void
}

export class TlsAcceptor {
  readonly #server: Server
  /** The value of `clients.removals` when each open connection was accepted, by `connectionId`. */
  readonly #accepted = new Map<string, number>()
  readonly clients: CertifiedClients

  /** Throws OpenSSL's error for unusable certificates. */
  constructor(options: TlsAcceptorOptions) {
    const { identity, protocols, handshakeMs = HANDSHAKE_TIMEOUT_MS, onConnection } = options
    const { clientAuth } = identity
    this.clients = new CertifiedClients(identity)
    this.#server = createServer({
      ...contextOptions(identity),
      ALPNProtocols: [...protocols],
      handshakeTimeout: handshakeMs,
      requestCert: clientAuth !== 'none',
      rejectUnauthorized: clientAuth === 'required',
    })
    this.#server.on('secureConnection', (socket) => {
      const removals = this.#accepted.get(connectionId(socket))
      const isAdmitted = socket.authorized
        ? this.clients.admit(socket, removals)
        : !hasCertificate(socket)
      if (isAdmitted) onConnection(socket)
      else socket.destroy()
    })
    this.#server.on('tlsClientError', (_error, socket) => socket.destroy())
  }

  /** Takes over a connection whose first bytes have been put back. */
  accept(socket: Socket): void {
    const id = connectionId(socket)
    this.#accepted.set(id, this.clients.removals)
    socket.once('close', () => this.#accepted.delete(id))
    this.#server.emit('connection', socket)
  }

  /**
   * Replaces the certificates for future connections, and closes the connections of clients that
   * are no longer trusted. `clientAuth` does not change.
   */
  renew(identity: TlsIdentity): void {
    this.#server.setSecureContext(contextOptions(identity))
    this.clients.update(identity)
  }
}

/** Throws OpenSSL's error for unusable certificates, such as those with a short key. */
export function checkIdentity(identity: TlsIdentity): void {
  createSecureContext(contextOptions(identity))
}

/** A TLS connection starts with a handshake record. */
export const isTls = (prefix: Buffer): boolean => prefix[0] === 0x16

const CERTIFICATE = /-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----/gs
/** OpenSSL's trust settings in DER: trusted for serverAuth and clientAuth. */
const TRUSTED = Buffer.from('3016301406082b0601050507030106082b06010505070302', 'hex')

/**
 * cert-manager and Vault often supply only an intermediate CA. OpenSSL accepts it as a trust anchor
 * only as a TRUSTED CERTIFICATE; Node's servers ignore `allowPartialTrustChain`.
 */
function asTrustAnchor(pem: string): string {
  const { raw, subject, issuer } = new X509Certificate(pem)
  if (subject === issuer) return pem
  const lines =
    Buffer.concat([raw, TRUSTED])
      .toString('base64')
      .match(/.{1,64}/g) ?? []
  return [
    '-----BEGIN TRUSTED CERTIFICATE-----',
    ...lines,
    '-----END TRUSTED CERTIFICATE-----',
  ].join('\n')
}

function contextOptions({ cert, key, ca }: TlsIdentity): TlsOptions {
  return {
    cert,
    key,
    ca: ca?.replace(CERTIFICATE, asTrustAnchor),
    minVersion: 'TLSv1.2',
    // TLS 1.2 renegotiation would let a client consume unbounded CPU time.
    secureOptions: constants.SSL_OP_NO_RENEGOTIATION,
  }
}

const hasCertificate = (socket: TLSSocket): boolean => socket.getPeerX509Certificate() !== undefined
