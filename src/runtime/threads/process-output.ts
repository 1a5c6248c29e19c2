/** Copies what an actor process prints to the node's log, at a bounded rate. */

import type { Readable } from 'node:stream'
import type { Log } from '../../base/ports.ts'

const WINDOW_MS = 1000
const WINDOW_BYTES = 256 * 1024
/** What a line costs besides its text, which also limits their number. */
const LINE_BYTES = 256
const MAX_LINE_LENGTH = 8192
/** Beyond the rate, the output is read only this often, so that discarding it is cheap too. */
const PAUSE_MS = 5

export function logOutput(stream: Readable, name: 'stdout' | 'stderr', log: Log): void {
  let partial = ''
  let freeBytes = 0
  let droppedBytes = 0
  let windowEndMs = 0
  const reportDropped = (): void => {
    if (droppedBytes > 0) log.warn({ stream: name, bytes: droppedBytes }, 'actor output dropped')
    droppedBytes = 0
  }
  const write = (line: string): void => {
    if (freeBytes <= 0) droppedBytes += line.length + 1
    else if (line !== '') {
      const text = line.slice(0, MAX_LINE_LENGTH)
      freeBytes -= LINE_BYTES + text.length
      log[name === 'stdout' ? 'info' : 'warn']({ text }, 'actor output')
    }
  }
  stream.setEncoding('utf8').on('data', (chunk: string) => {
    if (performance.now() >= windowEndMs) {
      reportDropped()
      freeBytes = WINDOW_BYTES
      windowEndMs = performance.now() + WINDOW_MS
    }
    if (freeBytes <= 0) {
      droppedBytes += chunk.length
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
    if (partial !== '') write(partial)
    reportDropped()
  })
}
