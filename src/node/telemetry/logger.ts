/**
 * Logs pino's JSON lines to standard output. Workers send their lines to the main thread, which has
 * the only writer, so lines never interleave and a stalled log volume blocks at most one pool
 * thread.
 */

import {
  BroadcastChannel,
  getEnvironmentData,
  isMainThread,
  type MessagePort,
  receiveMessageOnPort,
  setEnvironmentData,
} from 'node:worker_threads'
import { type DestinationStream, destination, pino, stdSerializers } from 'pino'
import type { Log, LogLevel, Meter } from '../../base/ports.ts'
import { LOG_BUFFER_BYTES, openStandardOutput } from './log-writer.ts'
import { RecentLines } from './recent-lines.ts'

export interface LoggerOptions {
  readonly level: LogLevel
  readonly node: string
  /** Added to every line. Absent on the main thread. */
  readonly shard?: number
  readonly meter: Meter
}

const ignore = (): void => {}

const DROPPED = 'plasma_log_lines_dropped_total'
/** Names the channel, and the counters that all threads share. */
const CHANNEL = 'plasma log'
/**
 * Indexes of the shared counters: bytes that the main thread has not received yet, and lines
 * dropped because of them.
 */
const IN_TRANSIT = 0
const OVERFLOWED = 1

/** Changes the level of a logger from this file. */
export function setLogLevel(log: Log, level: LogLevel): void {
  Object.assign(log, { level })
}

const STANDARD_ERROR = 2

const optionsOf = ({ level, node, shard }: LoggerOptions) => ({
  level,
  base: shard === undefined ? { node } : { node, shard },
  timestamp: pino.stdTimeFunctions.isoTime,
  serializers: { error: stdSerializers.err },
})

/**
 * Opens the logger of a node inside a user's program. It writes to standard error, because standard
 * output and the process's listeners belong to that program.
 */
export const openEmbeddedLogger = (options: LoggerOptions): Log =>
  openOn(options, () => destination(STANDARD_ERROR))

const RECENT = new WeakMap<Log, RecentLines>()

/**
 * Returns the latest lines of a logger from this file. The main thread's has those of all threads.
 */
export const recentLines = (log: Log): string[] => RECENT.get(log)?.all ?? []

/** `open` returns the destination. It must pass the lines of other threads to `remember`. */
function openOn(
  options: LoggerOptions,
  open: (remember: (line: string) => void) => DestinationStream,
): Log {
  const recent = new RecentLines()
  const stream = open((line) => recent.add(line))
  const log = pino(optionsOf(options), {
    write(line) {
      if (options.shard === undefined) recent.add(line)
      stream.write(line)
    },
  })
  RECENT.set(log, recent)
  return log
}

/**
 * Call once per thread, on the main thread before any worker starts. Logging never blocks and never
 * throws.
 */
export function openLogger(options: LoggerOptions): Log {
  const { node, meter } = options
  const log = openOn(options, (remember) =>
    isMainThread ? mainDestination(node, meter, remember) : workerDestination(),
  )
  // Node's own listener prints to standard error, which blocks on a stopped terminal or a stalled
  // volume.
  process.removeAllListeners('warning')
  process.on('warning', ({ name, message }) => log.warn({ name, message }, 'Node.js warning'))
  return log
}

function mainDestination(
  node: string,
  meter: Meter,
  remember: (line: string) => void,
): DestinationStream {
  meter.count(DROPPED, 0)
  const writer = openStandardOutput({
    base: { node },
    onDrop: (lines) => meter.count(DROPPED, lines),
  })
  // Dependencies may still print there. An unhandled stream error would end the process.
  process.stderr.off('error', ignore).on('error', ignore)
  const shared = new Int32Array(new SharedArrayBuffer(8))
  setEnvironmentData(CHANNEL, shared)
  const receive = (line: string): void => {
    Atomics.sub(shared, IN_TRANSIT, Buffer.byteLength(line))
    const overflowed = Atomics.exchange(shared, OVERFLOWED, 0)
    if (overflowed > 0) writer.countDropped(overflowed)
    remember(line)
    writer.write(line)
  }
  const channel = openChannel(receive)
  // A worker's last lines may not have been delivered yet.
  process.prependListener('exit', () => {
    // Node documents a BroadcastChannel as an argument; its types lag behind.
    const port = channel as unknown as MessagePort
    for (let next = receiveMessageOnPort(port); next; next = receiveMessageOnPort(port)) {
      receive(next.message as string)
    }
  })
  return writer
}

function workerDestination(): DestinationStream {
  const shared = getEnvironmentData(CHANNEL) as Int32Array
  // Without a listener the lines of other workers would pile up here.
  const channel = openChannel(() => {})
  return {
    write(line) {
      const bytes = Buffer.byteLength(line)
      if (Atomics.load(shared, IN_TRANSIT) + bytes > LOG_BUFFER_BYTES) {
        Atomics.add(shared, OVERFLOWED, 1)
        return
      }
      Atomics.add(shared, IN_TRANSIT, bytes)
      channel.postMessage(line)
    },
  }
}

function openChannel(receive: (line: string) => void): BroadcastChannel {
  const channel = new BroadcastChannel(CHANNEL)
  channel.onmessage = (event) => receive((event as MessageEvent).data as string)
  channel.unref()
  return channel
}
