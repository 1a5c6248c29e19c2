/** A guest's serial port. */

import type { Socket } from 'node:net'
import { connectTo } from './socket.ts'

export const CONSOLE_SOCKET = 'console'
const MAX_BYTES = 64 * 1024

export class SerialConsole {
  #socket: Socket | undefined
  #output = Buffer.alloc(0)

  get connected(): boolean {
    return this.#socket?.destroyed === false
  }

  async connect(directory: string, signal: AbortSignal): Promise<void> {
    const receive = (bytes: Buffer) => {
      this.#output = Buffer.concat([this.#output, bytes]).subarray(-MAX_BYTES)
    }
    this.#socket = await connectTo(directory, CONSOLE_SOCKET, receive, signal)
  }

  /** Resolves when all output of a process that has exited is in the buffer. */
  async drained(): Promise<void> {
    if (this.connected) await new Promise((resolve) => this.#socket?.once('close', resolve))
  }

  read(maxBytes: number): Uint8Array {
    const bytes = new Uint8Array(this.#output.subarray(0, Math.max(0, maxBytes)))
    this.#output = this.#output.subarray(bytes.length)
    return bytes
  }

  write(bytes: Uint8Array): void {
    if (!this.#socket?.writable) return
    const accepted = bytes.subarray(0, MAX_BYTES - this.#socket.writableLength)
    if (accepted.length > 0) this.#socket.write(Buffer.from(accepted))
  }
}
