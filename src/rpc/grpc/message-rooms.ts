/**
 * Memory for requests. That of long ones is used again if it is given back: fresh memory is in no cache, and makes V8
 * collect. What is not given back is collected like anything else.
 */

import type { Bytes } from '../../base/bytes.ts'

/** Rooms are multiples of this. Shorter messages cost less than the bookkeeping. */
const STEP_BYTES = 16 * 1024
/** Of a thread's rooms that wait for a message. */
const FREE_BYTES = 8 * 1024 * 1024

const taken = new WeakSet<ArrayBufferLike>()
const free: ArrayBufferLike[] = []
let freeBytes = 0

/** Not cleared. */
export function takeRoom(length: number): Buffer {
  if (length < STEP_BYTES) return Buffer.allocUnsafe(length)
  let room = free.pop()
  freeBytes -= room?.byteLength ?? 0
  // One that does not fit is dropped: so the rooms follow what clients send.
  if (room === undefined || room.byteLength < length || room.byteLength > 2 * length) {
    room = Buffer.allocUnsafeSlow(Math.ceil(length / STEP_BYTES) * STEP_BYTES).buffer
  }
  taken.add(room)
  return Buffer.from(room, 0, length)
}

export const isWorthGivingBack = ({ length }: Bytes): boolean => length >= STEP_BYTES

/** Nobody looks at anything in the room of this message any more. */
export function giveBack({ buffer }: Bytes): void {
  if (!taken.delete(buffer) || freeBytes + buffer.byteLength > FREE_BYTES) return
  free.push(buffer)
  freeBytes += buffer.byteLength
}
