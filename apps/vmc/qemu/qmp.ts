/** A client of the QEMU Machine Protocol. It runs one command at a time. */

import { randomUUID } from 'node:crypto'
import { QemuSocket } from './socket.ts'

const TIMEOUT_MS = 10_000
const MAX_LINE_BYTES = 256 * 1024

type Message = { id?: string; event?: string; return?: unknown }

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
