/** Copies what an actor process prints or logs to the node's log, at a bounded rate. */

import type { Readable } from 'node:stream'
import { LogLimit } from '../../base/log-limit.ts'
import type { Log } from '../../base/ports.ts'

const WINDOW_MS = 1000
const WINDOW_BYTES = 256 * 1024
/** What a line costs besides its text, which also limits their number. */
const LINE_BYTES = 256
const MAX_LINE_LENGTH = 8192
/** Beyond the rate, the output is read only this often, so that discarding it is cheap too. */
const PAUSE_MS = 5

/** The share of the log that one stream has. */
export class LogBudget {
  readonly #stream: string
  readonly #log: Pick<Log, 'warn'>
  readonly #limit = new LogLimit(WINDOW_MS, WINDOW_BYTES)
  #droppedBytes = 0

  constructor(stream: string, log: Pick<Log, 'warn'>) {
    this.#stream = stream
    this.#log = log
  }

  get isSpent(): boolean {
    return this.#limit.isSpent(performance.now())
  }

  /** Returns false if a line of this size must be dropped. */
  take(bytes: number): boolean {
    const isTaken = this.#limit.take(performance.now(), LINE_BYTES + bytes)
    if (isTaken) this.reportDropped()
    else this.#droppedBytes += bytes
    return isTaken
  }

  reportDropped(): void {
    const bytes = this.#droppedBytes
    this.#droppedBytes = 0
    if (bytes > 0) this.#log.warn({ stream: this.#stream, bytes }, 'actor output dropped')
  }
}

export function logOutput(stream: Readable, name: 'stdout' | 'stderr', log: Log): void {
  const budget = new LogBudget(name, log)
  let partial = ''
  const write = (line: string): void => {
    const text = line.slice(0, MAX_LINE_LENGTH)
    if (text !== '' && budget.take(text.length))
      log[name === 'stdout' ? 'info' : 'warn']({ text }, 'actor output')
  }
  stream.setEncoding('utf8').on('data', (chunk: string) => {
    if (budget.isSpent && !budget.take(chunk.length)) {
      stream.pause()
      setTimeout(() => stream.resume(), PAUSE_MS)
      return
    }
    const lines = (partial + chunk).split('\n')
    partial = (lines.pop() ?? '').slice(0, MAX_LINE_LENGTH)
    for (const line of lines) write(line)
  })
  stream.on('error', () => {})
  stream.on('close', () => {
    write(partial)
    budget.reportDropped()
  })
}
