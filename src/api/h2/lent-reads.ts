/**
 * All sockets of a thread are read into one buffer. By default Node takes 64 KiB of fresh memory for each read, which no
 * cache has and the collector must free. Its `onread` spares that, but only a socket that connects can be given the option;
 * so this sets what the option sets. That is no part of Node's documented face: a socket that is not as expected is read
 * the usual way.
 */

import type { Socket } from 'node:net'

const room = Buffer.alloc(256 * 1024)

interface Inner {
  readonly _handle?: { useUserBuffer?(buffer: Buffer): void } | null
  [field: symbol]: unknown
}

/** `take` hears all bytes in order, first those that were put back. They are good until it returns. */
export function readLent(socket: Socket, take: (chunk: Buffer) => void): void {
  socket.on('data', (chunk: Buffer) => {
    take(chunk)
    if (socket.readableLength === 0) lend(socket as unknown as Inner, take)
  })
  socket.resume()
}

function lend(socket: Inner, take: (chunk: Buffer) => void): void {
  const fields = Object.getOwnPropertySymbols(socket)
  const buffer = fields.find(({ description }) => description === 'kBuffer')
  const callback = fields.find(({ description }) => description === 'kBufferCb')
  if (!buffer || !callback || socket[buffer] !== null || !socket._handle?.useUserBuffer) return
  socket[buffer] = room
  socket[callback] = (length: number) => take(room.subarray(0, length))
  socket._handle.useUserBuffer(room)
}
