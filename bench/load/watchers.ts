/**
 * Watch workload with many watchers of one key. A new put starts only when an earlier one has
 * reached every watcher, so the result is the delivery rate rather than the buffering capacity.
 */

import { WatchResponse } from '../../src/rpc/proto/etcdserverpb/watch.ts'
import { putFrame, watchFrame } from '../frames.ts'
import { type Http2Client, headerBlock } from './http2-client.ts'
import { type ConnectionSpec, type StreamingResult, StreamingRun } from './streaming-run.ts'

export interface WatchJob extends ConnectionSpec {
  readonly kind: 'watch'
  /** Watchers per stream. */
  readonly watchers: number
  readonly key: string
  readonly value: string
  readonly puts: number
  /** Maximum puts that have not reached every watcher. */
  readonly inFlight: number
}

const WATCH = headerBlock('/etcdserverpb.Watch/Watch')
const PUT = headerBlock('/etcdserverpb.KV/Put')
/** The protobuf tag of `WatchResponse.events`. */
const EVENTS_TAG = (11 << 3) | 2

export async function watch(job: WatchJob): Promise<StreamingResult> {
  const run = new StreamingRun()
  const clients = await run.connect(job)
  const watchers = clients.length * job.streams * job.watchers
  const put = putFrame(job.key, job.value)
  const startedMs: number[] = []
  let created = 0
  let events = 0

  const begin = (): void => {
    const writer = clients[startedMs.length % clients.length] as Http2Client
    startedMs.push(performance.now())
    writer.call(PUT, put, false, () => {})
  }
  const onMessage = (message: Buffer): void => {
    const more = eventsIn(message)
    if (more === 0) {
      if (WatchResponse.decode(message).created && ++created === watchers) run.done()
      return
    }
    const completed = Math.floor(events / watchers)
    events += more
    for (let i = completed; i < Math.floor(events / watchers); i++) {
      run.recordLatency(startedMs[i] as number)
      if (startedMs.length < job.puts) begin()
    }
    if (events === job.puts * watchers) run.done()
  }

  for (const client of clients) {
    for (let i = 0; i < job.streams; i++) {
      const send = client.openStream(WATCH, onMessage)
      for (let j = 0; j < job.watchers; j++) send(watchFrame(job.key))
    }
  }
  await run.until(() => `${created} of ${watchers} watchers`)
  run.start()
  for (let i = 0; i < job.inFlight; i++) begin()
  await run.until(() => `${events} of ${job.puts * watchers} events`)
  return run.result(events)
}

/** Counts events without decoding them, which would cost more than the server's work. */
function eventsIn(message: Buffer): number {
  let events = 0
  let offset = 0
  const varint = (): number => {
    let value = 0
    let scale = 1
    for (;;) {
      const byte = message[offset++] as number
      value += (byte & 0x7f) * scale
      if (byte < 0x80) return value
      scale *= 128
    }
  }
  while (offset < message.length) {
    const tag = varint()
    const value = varint()
    if ((tag & 7) === 2) offset += value
    if (tag === EVENTS_TAG) events++
  }
  return events
}
