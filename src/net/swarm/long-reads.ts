/**
 * Long messages are read by the buffer, not by the packet. udx does that by itself only until two messages share a packet,
 * which under load is at once; from then on it calls into JavaScript for every 1.4 KB. So it is told here, whenever the
 * message that is arriving will overflow its buffer anyway.
 *
 * Promises: the end of a message is never held back. This looks behind the documented face of udx, whose `setInteractive`
 * does nothing on an open stream: streams of any other version than the one that we depend on are left alone.
 */

import binding from 'udx-native/binding.js'
import UdxStream from 'udx-native/lib/stream.js'
import type { SecretStream } from './stack.ts'

const Mode = { byPacket: 0, byBuffer: 1 } as const
const WITHIN_MESSAGE = 1

export function readLongByBuffer(stream: SecretStream): void {
  const raw = stream.rawStream
  if (!(raw instanceof UdxStream)) return
  let mode: number = Mode.byPacket
  // Behind the stream's own listener, and before the next packet.
  raw.on('data', () => {
    const lacking = stream._state === WITHIN_MESSAGE ? stream._len - stream._tmp : 0
    const next = lacking > raw._buffer.length ? Mode.byBuffer : Mode.byPacket
    if (next !== mode) binding.udx_napi_stream_set_mode(raw._handle, next)
    mode = next
  })
}
