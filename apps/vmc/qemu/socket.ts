/** A connection to a Unix socket of a QEMU process, which can be opened again after an error. */

import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { connect, type Socket } from 'node:net'

/** QEMU sends serial output byte by byte. Without a pause, each byte would wake the agent. */
const READ_PAUSE_MS = 10
const MAX_WRITE_BYTES = 64 * 1024

export class QemuSocket {
  closed: Promise<unknown> = Promise.resolve()
  #socket: Socket | undefined

  get connected(): boolean {
    return this.#socket?.destroyed === false
  }

  /** The bytes passed to `receive` are valid only during the call. */
  async connect(directory: string, name: string, receive: (bytes: Buffer) => void): Promise<void> {
    const buffer = Buffer.alloc(16 * 1024)
    const callback = (length: number) => {
      receive(buffer.subarray(0, length))
      setTimeout(() => socket.resume(), READ_PAUSE_MS)
      return false
    }
    // A socket's path is limited to 108 bytes, and the directory's path may be longer.
    const descriptor = openSync(directory, 'r')
    const path = `/proc/self/fd/${descriptor}/${name}`
    const socket: Socket = connect({ path, onread: { buffer, callback } })
    this.#socket = socket.on('error', () => {})
    this.closed = new Promise((resolve) => socket.on('close', resolve))
    await Promise.race([once(socket, 'connect'), this.closed]).finally(() => closeSync(descriptor))
  }

  /** Drops what exceeds the buffer. */
  write(bytes: Uint8Array): void {
    if (!this.#socket?.writable) return
    const accepted = bytes.subarray(0, MAX_WRITE_BYTES - this.#socket.writableLength)
    if (accepted.length > 0) this.#socket.write(Buffer.from(accepted))
  }

  disconnect(): void {
    this.#socket?.destroy()
  }
}
