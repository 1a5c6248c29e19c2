/** What a connection sends: gathered while code runs, written in one piece when it has run. */

import type { Socket } from 'node:net'
import type { Bytes } from '../../base/bytes.ts'
import { FrameType, HEAD_BYTES, putHead } from './frames.ts'

/** Beyond this much unsent the peer counts as slow. */
const FULL_BYTES = 256 * 1024
/** A peer that asks for answers and never reads them is dropped here. */
const ABUSE_BYTES = 64 * 1024 * 1024
const JOIN_MAX = 64 * 1024

/** A frame of data whose head is written when it leaves: many streams may share its bytes. */
interface DataFrame {
  readonly stream: number
  readonly data: Bytes
}

export class Outbox {
  readonly #socket: Socket
  #frames: (Buffer | DataFrame)[] = []
  #bytes = 0

  readonly #room: () => void
  /** Somebody was told that it is full, and is to hear of room. */
  #refused = false

  constructor(socket: Socket, room: () => void) {
    this.#socket = socket
    this.#room = room
    socket.on('drain', () => this.#tellRoom())
  }

  get writable(): boolean {
    const writable = this.#bytes + this.#socket.writableLength < FULL_BYTES
    this.#refused ||= !writable
    return writable
  }

  put(frame: Buffer): void {
    this.#add(frame, frame.length)
  }

  putData(stream: number, data: Bytes): void {
    this.#add({ stream, data }, HEAD_BYTES + data.length)
  }

  flush(): void {
    const frames = this.#frames
    const bytes = this.#bytes
    if (frames.length === 0) return
    this.#frames = []
    this.#bytes = 0
    if (this.#socket.destroyed || !this.#socket.writable) return
    const [first] = frames
    if (frames.length === 1 && first instanceof Uint8Array) this.#socket.write(first)
    else if (bytes <= JOIN_MAX) this.#socket.write(joined(frames, bytes))
    else {
      this.#socket.cork()
      for (const frame of frames) this.#socket.write(joined([frame], bytesOf(frame)))
      this.#socket.uncork()
    }
    if (this.#socket.writableLength > ABUSE_BYTES) this.#socket.destroy()
    else this.#tellRoom()
  }

  #add(frame: Buffer | DataFrame, bytes: number): void {
    if (this.#frames.length === 0) process.nextTick(() => this.flush())
    this.#frames.push(frame)
    this.#bytes += bytes
  }

  #tellRoom(): void {
    if (!this.#refused || this.#socket.writableLength >= FULL_BYTES) return
    this.#refused = false
    this.#room()
  }
}

const bytesOf = (frame: Buffer | DataFrame): number =>
  frame instanceof Uint8Array ? frame.length : HEAD_BYTES + frame.data.length

function joined(frames: readonly (Buffer | DataFrame)[], bytes: number): Buffer {
  const whole = Buffer.allocUnsafe(bytes)
  let at = 0
  for (const frame of frames) {
    if (frame instanceof Uint8Array) {
      whole.set(frame, at)
      at += frame.length
    } else {
      const { stream, data } = frame
      at = putHead(whole, at, data.length, FrameType.data, 0, stream)
      whole.set(data, at)
      at += data.length
    }
  }
  return whole
}
