/** A client of the QEMU Machine Protocol. It runs one command at a time. */

import { randomUUID } from 'node:crypto'
import type { Socket } from 'node:net'
import { connectTo } from './socket.ts'

export const QMP_SOCKET = 'qmp'
const TIMEOUT_MS = 10_000
const MAX_LINE_BYTES = 256 * 1024

interface Message {
  readonly id?: string
  readonly event?: string
  readonly return?: unknown
  readonly error?: { readonly desc: string }
}

export class Qmp {
  readonly #notify: () => void
  #socket: Socket | undefined
  #partialLine = ''
  #pending: { id: string; settle(message: Message): void } | undefined

  /** `notify` is called when the guest stops running or the connection closes. */
  constructor(notify: () => void) {
    this.#notify = notify
  }

  get connected(): boolean {
    return this.#socket?.destroyed === false
  }

  async connect(directory: string, signal: AbortSignal): Promise<void> {
    this.#partialLine = ''
    const socket = await connectTo(directory, QMP_SOCKET, (bytes) => this.#receive(bytes), signal)
    this.#socket = socket.on('close', () => {
      if (this.#socket !== socket) return
      this.#pending?.settle({ error: { desc: 'the QMP connection closed' } })
      this.#notify()
    })
    await this.execute('qmp_capabilities')
  }

  /** Rejects and disconnects if the command fails or takes more than 10 s. */
  execute<Result>(command: string): Promise<Result> {
    return new Promise((resolve, reject) => {
      if (!this.connected) throw new Error('the QMP connection closed')
      // A response to a command of an earlier connection can arrive on this one.
      const id = randomUUID()
      const timer = setTimeout(() => settle({ error: { desc: 'QMP timed out' } }), TIMEOUT_MS)
      const settle = (message: Message) => {
        clearTimeout(timer)
        this.#pending = undefined
        if (message.error === undefined) return resolve(message.return as Result)
        this.disconnect()
        reject(new Error(message.error.desc))
      }
      this.#pending = { id, settle }
      this.#socket?.write(`${JSON.stringify({ execute: command, id })}\n`)
    })
  }

  disconnect(): void {
    this.#socket?.destroy()
  }

  #receive(bytes: Buffer): void {
    const lines = (this.#partialLine + bytes.toString('latin1')).split('\n')
    this.#partialLine = lines.pop()!
    if (this.#partialLine.length > MAX_LINE_BYTES) this.disconnect()
    try {
      for (const message of lines.map((line): Message => JSON.parse(line))) {
        if (message.event === 'STOP') this.#notify()
        else if (message.id === this.#pending?.id) this.#pending?.settle(message)
      }
    } catch {
      this.disconnect()
    }
  }
}
