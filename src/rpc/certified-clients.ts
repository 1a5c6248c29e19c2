/**
 * The open connections of one port whose clients have presented a certificate. TLS checks a
 * certificate only during the handshake, but a connection can last for months. So this closes a
 * connection once its certificate has expired or is revoked, or its CA is no longer trusted. Unlike
 * an error status, that makes clients reconnect with a new certificate and resume their watches.
 *
 * Node does not show a server the intermediate CAs that a client has sent. A client can therefore
 * be traced to its CA only through the trusted CAs and the server's own chain, which has the CA of
 * the nodes. Any other client is closed whenever a CA is removed, and its next handshake decides.
 */

import type { X509Certificate } from 'node:crypto'
import type { TLSSocket } from 'node:tls'
import {
  anchorOf,
  certificateId,
  certificatesIn,
  chainOf,
  firstToExpire,
} from './certificate-chain.ts'

export interface ClientTrust {
  /** The server certificate, followed by any intermediate certificates, in PEM. */
  readonly cert: string
  /** The CAs that client certificates are verified against, in PEM. */
  readonly ca: string | undefined
  /** The IDs of the certificates that are refused although a trusted CA has signed them. */
  readonly revoked?: readonly string[] | undefined
}

interface Client {
  readonly certificate: X509Certificate
  /** The ID of the trusted CA to which its certificate leads, if that is known. */
  ca: string | undefined
}

/** Stands for the CA's ID in the counts of connections that cannot be traced to a CA. */
export const UNTRACED = 'unknown'

/** The longest delay that `setTimeout` accepts. */
const TIMER_MAX_MS = 2 ** 31 - 1

export class CertifiedClients {
  readonly #clients = new Map<TLSSocket, Client>()
  #trusted: readonly X509Certificate[] = []
  /** The trusted CAs, and the intermediates of the server's own chain. */
  #issuers: readonly X509Certificate[] = []
  #revoked: ReadonlySet<string> = new Set()
  #removals = 0

  constructor(trust: ClientTrust) {
    this.update(trust)
  }

  /**
   * How often a CA has been removed. A handshake is verified against the CAs that were trusted when
   * it began, and a client can draw it out.
   */
  get removals(): number {
    return this.#removals
  }

  /**
   * Takes a connection whose certificate OpenSSL has verified, and the value of `removals` when its
   * handshake began. Returns false if it is refused.
   */
  admit(socket: TLSSocket, removals: number | undefined): boolean {
    const certificate = socket.getPeerX509Certificate()
    if (certificate === undefined) return true
    const chain = chainOf(certificate, this.#issuers)
    const client = { certificate, ca: anchorOf(chain, this.#trusted) }
    const mayBeUntrusted = client.ca === undefined && removals !== this.#removals
    if (mayBeUntrusted || this.#isRevoked(client)) return false
    this.#clients.set(socket, client)
    socket.once('close', () => this.#clients.delete(socket))
    const anchor = chain.findIndex((each) => certificateId(each) === client.ca)
    closeAt(socket, firstToExpire(chain.slice(0, Math.max(0, anchor) + 1)).validToDate.getTime())
    return true
  }

  /** Closes the connections that `trust` would no longer admit. */
  update({ cert, ca, revoked = [] }: ClientTrust): void {
    const trusted = ca === undefined ? [] : certificatesIn(ca)
    const idsOf = (all: readonly X509Certificate[]) => new Set(all.map(certificateId))
    const removed = idsOf(this.#trusted).difference(idsOf(trusted))
    if (removed.size > 0) this.#removals += 1
    this.#trusted = trusted
    this.#issuers = [...certificatesIn(cert).slice(1), ...trusted]
    this.#revoked = new Set(revoked)
    for (const [socket, client] of this.#clients) {
      client.ca ??= anchorOf(chainOf(client.certificate, this.#issuers), trusted)
      const hasLostCa = client.ca === undefined ? removed.size > 0 : removed.has(client.ca)
      if (hasLostCa || this.#isRevoked(client)) socket.destroy()
    }
  }

  #isRevoked({ certificate }: Client): boolean {
    return this.#revoked.size > 0 && this.#revoked.has(certificateId(certificate))
  }

  /** Whether an ID is that of a trusted CA, or of an intermediate of the server's own chain. */
  isAuthority(id: string): boolean {
    return this.#issuers.some((each) => certificateId(each) === id)
  }

  /** Returns the number of connections by the ID of their CA. */
  countByCa(): Record<string, number> {
    const counts: Record<string, number> = {}
    for (const { ca = UNTRACED } of this.#clients.values()) counts[ca] = (counts[ca] ?? 0) + 1
    return counts
  }
}

function closeAt(socket: TLSSocket, expiresMs: number): void {
  const check = (): void => {
    if (Date.now() >= expiresMs) socket.destroy()
    else timer = arm()
  }
  const arm = (): NodeJS.Timeout =>
    setTimeout(check, Math.max(0, Math.min(expiresMs - Date.now(), TIMER_MAX_MS))).unref()
  let timer = arm()
  socket.once('close', () => clearTimeout(timer))
}
