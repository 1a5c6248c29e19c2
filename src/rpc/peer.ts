/** Who is at the other end of a connection, as far as the connection itself tells. */

import type { X509Certificate } from 'node:crypto'
import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'

export interface Peer {
  /** An IP address; empty when the connection is gone already. */
  readonly address: string
  /** What the peer showed, if its CA is one of ours; undefined: nothing, or plain text. */
  readonly certificate: X509Certificate | undefined
  /** The `connectionId`; absent for a caller without a socket. */
  readonly connection?: string
}

/** Names a connection of one port. A TLS socket and the TCP socket under it have the same ID. */
export const connectionId = ({ localAddress, remoteAddress, remotePort }: Socket): string =>
  `${localAddress} ${remoteAddress} ${remotePort}`

/** One for all streams of a connection: the certificate is read when somebody first asks. */
export class SocketPeer implements Peer {
  readonly address: string
  readonly connection: string
  readonly #socket: Socket
  #certificate: X509Certificate | undefined
  #isRead = false

  constructor(socket: Socket) {
    this.address = socket.remoteAddress ?? ''
    this.connection = connectionId(socket)
    this.#socket = socket
  }

  get certificate(): X509Certificate | undefined {
    if (!this.#isRead) {
      this.#isRead = true
      const socket = this.#socket
      if (socket instanceof TLSSocket && socket.authorized) {
        this.#certificate = socket.getPeerX509Certificate()
      }
    }
    return this.#certificate
  }
}
