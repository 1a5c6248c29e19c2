/**
 * Long messages are read by the buffer, not by the packet, and right where the encrypted stream puts them together. udx
 * reads by the buffer only until two messages share a packet, which under load is at once; from then on it calls into
 * JavaScript for every 1.4 KB. So it is lent the part of the arriving message that is still empty, and calls when that is
 * nearly full.
 *
 * Promises: the end of a message is never held back, since no room reaches beyond it. This looks behind the documented face
 * of udx: streams of any other version than the one that we depend on are left alone.
 */

import binding from 'udx-native/binding.js'
import UdxStream from 'udx-native/lib/stream.js'
import type { Bytes } from '../../base/bytes.ts'
import type { SecretStream } from './stack.ts'

const Mode = { byPacket: 0, byBuffer: 1 } as const
/** udx drops a packet that does not fit, and calls when two more might not. */
const LEAST_BYTES = 6 * 1024
/** The stream hears nothing while a room fills: on a slow line it must not take that for silence. */
const MOST_BYTES = 64 * 1024

export function readLongByBuffer(stream: SecretStream): void {
  const raw = stream.rawStream
  if (!(raw instanceof UdxStream)) return
  const takeFromOwn = raw._consumeData.bind(raw)
  let own = raw._buffer
  let lent: Bytes | undefined
  /** The last piece that udx gave, until the stream has seen it: only then it knows where the next belongs. */
  let unseen: Bytes | undefined = own
  raw.on('data', (piece) => {
    if (piece === unseen) unseen = undefined
  })
  raw._consumeData = (length) => {
    const piece = lent?.subarray(0, length) ?? takeFromOwn(length)
    if (!lent) own = raw._buffer
    const room = unseen ? undefined : roomBehind(stream, length)
    if (room || lent) {
      binding.udx_napi_stream_set_mode(raw._handle, room ? Mode.byBuffer : Mode.byPacket)
    }
    raw._buffer = room ?? own
    lent = room
    unseen = piece
    return piece
  }
}

/** In the message that is arriving, once so many more bytes are there. */
function roomBehind({ _message: message, _tmp: arrived }: SecretStream, more: number) {
  const at = arrived + more
  const isWorth = message && message.length - at >= LEAST_BYTES
  return isWorth ? message.subarray(at, at + MOST_BYTES) : undefined
}
