/** The transport under every DHT node. It filters the datagrams of all sockets, and limits all new streams. */

import UDX from 'udx-native'
import type { Bytes } from '../../base/bytes.ts'
import type { Endpoint, RawStream, UdxSocket } from './hyperswarm-types.ts'
import { ReceiveLimits } from './receive-limits.ts'

type Filter = (datagram: Bytes, from: Endpoint, socket: UdxSocket) => boolean

export class GuardedUdx extends UDX {
  /** The open sockets. hyperdht has two, and one more for each hole that it punches. */
  readonly sockets = new Set<UdxSocket>()
  /** Whether hyperdht gets a datagram. The packets of open streams do not come here. */
  admits: Filter
  readonly #limits = new ReceiveLimits()

  constructor(admits: Filter) {
    super()
    this.admits = admits
  }

  override createSocket(): UdxSocket {
    const socket = super.createSocket()
    const emit = socket.emit.bind(socket)
    socket.emit = (event, datagram, from) => {
      // A single byte is no DHT packet. hyperdht sends them to punch holes and to test its own addresses.
      const passes =
        event !== 'message' || datagram.length === 1 || this.admits(datagram, from, socket)
      return passes && emit(event, datagram, from)
    }
    this.sockets.add(socket)
    return socket.on('close', () => this.sockets.delete(socket))
  }

  override createStream(id: number, options: { readonly framed: boolean }): RawStream {
    const stream = super.createStream(id, options)
    this.#limits.add(stream)
    return stream
  }
}
