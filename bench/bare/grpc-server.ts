/**
 * Baseline gRPC server that returns an empty response to every call. It measures the cost of the
 * machine, the load generator and the sockets.
 */

import { createServer, type Socket } from 'node:net'

const FRAME_HEADER_BYTES = 9
const PREFACE_BYTES = 24
const Type = { data: 0, headers: 1, settings: 4, window: 8 } as const
const Flag = { endStream: 0x1, ack: 0x1, endHeaders: 0x4 } as const

const STATUS_200 = Buffer.from([0x88])
const TRAILERS = Buffer.from([0x00, 11, ...Buffer.from('grpc-status'), 1, 0x30])
/** A connection window large enough for any run. */
const WINDOW_INCREMENT = Buffer.from([0x7f, 0xff, 0, 0])
const EMPTY_MESSAGE = Buffer.alloc(5)

const server = createServer((socket) => {
  socket.setNoDelay(true)
  socket.on('error', () => socket.destroy())
  serve(socket)
})
server.listen(0, '127.0.0.1', () => process.send?.(server.address()))
process.once('disconnect', () => process.exit())

function serve(socket: Socket): void {
  socket.write(frame(Type.settings, 0, 0, Buffer.alloc(0)))
  socket.write(frame(Type.window, 0, 0, WINDOW_INCREMENT))
  let rest: Buffer = Buffer.alloc(0)
  let toSkip = PREFACE_BYTES
  socket.on('data', (chunk) => {
    const bytes = Buffer.concat([rest, chunk])
    const responses: Buffer[] = []
    let offset = toSkip
    while (bytes.length - offset >= FRAME_HEADER_BYTES) {
      const end = offset + FRAME_HEADER_BYTES + bytes.readUIntBE(offset, 3)
      if (end > bytes.length) break
      const [type, flags] = bytes.subarray(offset + 3, offset + 5) as unknown as [number, number]
      if (type === Type.data && flags & Flag.endStream) {
        responses.push(response(bytes.readUInt32BE(offset + 5)))
      }
      if (type === Type.settings && !(flags & Flag.ack)) {
        responses.push(frame(Type.settings, Flag.ack, 0, Buffer.alloc(0)))
      }
      offset = end
    }
    rest = bytes.subarray(offset)
    toSkip = 0
    if (responses.length > 0) socket.write(Buffer.concat(responses))
  })
}

function response(stream: number): Buffer {
  return Buffer.concat([
    frame(Type.headers, Flag.endHeaders, stream, STATUS_200),
    frame(Type.data, 0, stream, EMPTY_MESSAGE),
    frame(Type.headers, Flag.endHeaders | Flag.endStream, stream, TRAILERS),
  ])
}

function frame(type: number, flags: number, stream: number, payload: Buffer): Buffer {
  const head = Buffer.alloc(FRAME_HEADER_BYTES)
  head.writeUIntBE(payload.length, 0, 3)
  head[3] = type
  head[4] = flags
  head.writeUInt32BE(stream, 5)
  return Buffer.concat([head, payload])
}
