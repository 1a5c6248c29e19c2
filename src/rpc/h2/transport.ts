/**
 * Plasma's HTTP/2 transport. It implements the part of RFC 9113 that a gRPC server needs: no
 * upgrade from HTTP/1.1, no server push, no priorities, and no compression of response headers.
 */

import type { Socket } from 'node:net'
import type { MemoryAccount } from '../memory-budget.ts'
import type { StreamHandler, Transport, TransportOptions } from '../transport.ts'
import { Connection } from './connection.ts'

export class Http2Transport implements Transport {
  readonly #options: TransportOptions
  readonly #onStream: StreamHandler
  readonly #connections = new Set<Connection>()
  #closing = false
  #onEmpty: (() => void) | undefined

  constructor(options: TransportOptions, onStream: StreamHandler) {
    this.#options = options
    this.#onStream = onStream
  }

  accept(socket: Socket, account?: MemoryAccount): void {
    if (this.#closing) {
      socket.destroy()
      return
    }
    const connection = new Connection(socket, account, this.#options, this.#onStream, () => {
      this.#connections.delete(connection)
      if (this.#connections.size === 0) this.#onEmpty?.()
    })
    this.#connections.add(connection)
  }

  connections(): number {
    return this.#connections.size
  }

  close(graceMs: number): Promise<void> {
    this.#closing = true
    for (const connection of this.#connections) connection.close()
    if (this.#connections.size === 0) return Promise.resolve()
    return new Promise((resolve) => {
      const timer = setTimeout(() => {
        for (const connection of this.#connections) connection.destroy()
      }, graceMs)
      this.#onEmpty = () => {
        clearTimeout(timer)
        resolve()
      }
    })
  }
}
