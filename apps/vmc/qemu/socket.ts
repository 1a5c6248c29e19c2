/** Connections to the Unix sockets of a QEMU process. */

import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { connect, type Socket } from 'node:net'

/** QEMU sends serial output byte by byte. Without a pause, each byte would wake the agent. */
const READ_PAUSE_MS = 10

/** The bytes passed to `receive` are valid only during the call. Errors close the socket. */
export async function connectTo(
  directory: string,
  name: string,
  receive: (bytes: Buffer) => void,
  signal: AbortSignal,
): Promise<Socket> {
  signal.throwIfAborted()
  // A socket's path is limited to 108 bytes, and the directory's path may be longer.
  const descriptor = openSync(directory, 'r')
  try {
    const buffer = Buffer.alloc(16 * 1024)
    const callback = (length: number) => {
      receive(buffer.subarray(0, length))
      setTimeout(() => socket.resume(), READ_PAUSE_MS)
      return false
    }
    const path = `/proc/self/fd/${descriptor}/${name}`
    const socket: Socket = connect({ path, onread: { buffer, callback } })
    const destroy = () => socket.destroy(new Error('disconnected'))
    signal.addEventListener('abort', destroy)
    socket.on('error', () => {}).on('close', () => signal.removeEventListener('abort', destroy))
    await once(socket, 'connect')
    return socket
  } finally {
    closeSync(descriptor)
  }
}
