/**
 * Buffers a connection's outgoing frames and writes them together at the end of the current tick.
 */

import type { Socket } from 'node:net'
import { acquireBuffer, MIN_POOLED_BYTES, releaseBuffer } from '../../base/buffer-pool.ts'
import type { Bytes } from '../../base/bytes.ts'
import { FRAME_HEADER_BYTES, FrameType, writeFrameHeader } from './frames.ts'

/** Unsent bytes at which backpressure starts. */
const HIGH_WATER_BYTES = 256 * 1024

/** A DATA frame whose header is written on flush, so that many streams can share the payload. */
interface DataFrame {
  readonly stream: number
  readonly data: Bytes
}

export class WriteBuffer {
  readonly #socket: Socket
  #frames: (Buffer | DataFrame)[] = []
  #bytes = 0

  readonly #onDrain: () => void
  readonly #onWritten: () => void
  /** A writer found the buffer full and must be notified when it drains. */
  #needsDrain = false

  constructor(socket: Socket, onDrain: () => void, onWritten: () => void) {
    this.#onWritten = onWritten
    this.#socket = socket
    this.#onDrain = onDrain
    socket.on('drain', () => this.#notifyDrain())
  }

  get writable(): boolean {
    const writable = this.#bytes + this.#socket.writableLength < HIGH_WATER_BYTES
    this.#needsDrain ||= !writable
    return writable
  }

  put(frame: Buffer): void {
    this.#add(frame, frame.length)
  }

  putData(stream: number, data: Bytes): void {
    this.#add({ stream, data }, FRAME_HEADER_BYTES + data.length)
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
    else if (bytes < MIN_POOLED_BYTES)
      this.#socket.write(copyFrames(frames, Buffer.allocUnsafe(bytes)))
    else {
      const buffer = copyFrames(frames, Buffer.from(acquireBuffer(bytes).buffer, 0, bytes))
      this.#socket.write(buffer, (error) => error || releaseBuffer(buffer))
    }
    this.#onWritten()
    this.#notifyDrain()
  }

  #add(frame: Buffer | DataFrame, bytes: number): void {
    if (this.#frames.length === 0) process.nextTick(() => this.flush())
    this.#frames.push(frame)
    this.#bytes += bytes
  }

  #notifyDrain(): void {
    if (!this.#needsDrain || this.#socket.writableLength >= HIGH_WATER_BYTES) return
    this.#needsDrain = false
    this.#onDrain()
  }
}

function copyFrames(frames: readonly (Buffer | DataFrame)[], buffer: Buffer): Buffer {
  let offset = 0
  for (const frame of frames) {
    if (frame instanceof Uint8Array) {
      buffer.set(frame, offset)
      offset += frame.length
    } else {
      const { stream, data } = frame
      offset = writeFrameHeader(buffer, offset, data.length, FrameType.data, 0, stream)
      buffer.set(data, offset)
      offset += data.length
    }
  }
  return buffer
}
