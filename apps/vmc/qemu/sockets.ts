/** Connections to the Unix sockets of a QEMU process. */

import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { connect, type Socket } from 'node:net'

/** QEMU sends serial output byte by byte. Without a pause, each byte would wake the agent. */
const READ_PAUSE_MS = 10
const MAX_WRITE_BYTES = 64 * 1024

/** It can be opened again after an error. */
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

const TIMEOUT_MS = 10_000
const MAX_LINE_BYTES = 256 * 1024

type Message = { id?: string; event?: string; return?: unknown }

/** A client of the QEMU Machine Protocol. It runs one command at a time. */
export class Qmp extends QemuSocket {
  #pending: { id: string; resolve(result: unknown): void } | undefined

  /** `notify` is called when the guest stops running or the connection closes. */
  async open(directory: string, notify: () => void): Promise<void> {
    let partialLine = ''
    await this.connect(directory, 'qmp', (bytes) => {
      const lines = (partialLine + bytes.toString('latin1')).split('\n')
      partialLine = lines.pop()!
      if (partialLine.length > MAX_LINE_BYTES) this.disconnect()
      try {
        for (const message of lines.map((line): Message => JSON.parse(line))) {
          if (message.event === 'STOP') notify()
          else if (message.id === this.#pending?.id) this.#pending?.resolve(message.return)
        }
      } catch {
        this.disconnect()
      }
    })
    void this.closed.then(() => this.#pending?.resolve(undefined)).then(notify)
    await this.execute('qmp_capabilities')
  }

  /** Rejects and disconnects if the command fails or takes more than 10 s. */
  async execute<Result>(command: string): Promise<Result> {
    // A response to a command of an earlier connection can arrive on this one.
    const id = randomUUID()
    const timer = setTimeout(() => this.disconnect(), TIMEOUT_MS)
    this.write(Buffer.from(`${JSON.stringify({ execute: command, id })}\n`))
    const result = await new Promise((resolve) => {
      this.#pending = { id, resolve }
      if (!this.connected) resolve(undefined)
    })
    clearTimeout(timer)
    if (result !== undefined) return result as Result
    this.disconnect()
    throw new Error(`the QMP command ${command} failed`)
  }
}
