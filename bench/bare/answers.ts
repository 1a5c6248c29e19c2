/**
 * Baseline gRPC server that returns an empty response to every call. It measures the cost of the
 * machine, the load generator and the sockets.
 */

import { createServer, type Socket } from 'node:net'

const HEAD_BYTES = 9
const PREFACE_BYTES = 24
const Type = { data: 0, headers: 1, settings: 4, window: 8 } as const
const Flag = { endStream: 0x1, ack: 0x1, endHeaders: 0x4 } as const

const STATUS_200 = Buffer.from([0x88])
const TRAILERS = Buffer.from([0x00, 11, ...Buffer.from('grpc-status'), 1, 0x30])
/** A connection window large enough for any run. */
const CREDIT = Buffer.from([0x7f, 0xff, 0, 0])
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
  socket.write(frame(Type.window, 0, 0, CREDIT))
  let rest: Buffer = Buffer.alloc(0)
  let toSkip = PREFACE_BYTES
  socket.on('data', (chunk) => {
    const bytes = Buffer.concat([rest, chunk])
    const answers: Buffer[] = []
    let at = toSkip
    while (bytes.length - at >= HEAD_BYTES) {
      const end = at + HEAD_BYTES + bytes.readUIntBE(at, 3)
      if (end > bytes.length) break
      const [type, flags] = bytes.subarray(at + 3, at + 5) as unknown as [number, number]
      if (type === Type.data && flags & Flag.endStream) {
        answers.push(answer(bytes.readUInt32BE(at + 5)))
      }
      if (type === Type.settings && !(flags & Flag.ack)) {
        answers.push(frame(Type.settings, Flag.ack, 0, Buffer.alloc(0)))
      }
      at = end
    }
    rest = bytes.subarray(at)
    toSkip = 0
    if (answers.length > 0) socket.write(Buffer.concat(answers))
  })
}

function answer(stream: number): Buffer {
  return Buffer.concat([
    frame(Type.headers, Flag.endHeaders, stream, STATUS_200),
    frame(Type.data, 0, stream, EMPTY_MESSAGE),
    frame(Type.headers, Flag.endHeaders | Flag.endStream, stream, TRAILERS),
  ])
}

function frame(type: number, flags: number, stream: number, payload: Buffer): Buffer {
  const head = Buffer.alloc(HEAD_BYTES)
  head.writeUIntBE(payload.length, 0, 3)
  head[3] = type
  head[4] = flags
  head.writeUInt32BE(stream, 5)
  return Buffer.concat([head, payload])
}
