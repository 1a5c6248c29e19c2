/**
 * Bytes that nobody would send, and right ones cut anywhere: both doors understand a right conversation alike, and
 * no bytes make ours throw, hang, leak, or harm another connection. `PLASMA_LONG=1` goes on to ten million frames.
 */

import assert from 'node:assert/strict'
import { connect as connectHttp2 } from 'node:http2'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { after, before, describe, it } from 'node:test'
import fc from 'fast-check'
import type { Random } from '../../../src/base/ports/random.ts'
import { FrameDoor } from '../../../src/rpc/h2/frame-door.ts'
import { ConnectionError, PREFACE } from '../../../src/rpc/h2/frames.ts'
import { HeaderReader } from '../../../src/rpc/h2/header-reader.ts'
import { type Door, ETCD_DOOR, type OpenStream } from '../../../src/rpc/transport.ts'
import { SeededRandom } from '../../../src/runtime/inline/seeded-random.ts'
import { collectGarbage } from '../../support/garbage.ts'
import { Http2Door } from '../../support/node-http2/http2-door.ts'
import { answersIn, conversation } from './conversation.ts'

const FRAMES = process.env.PLASMA_LONG === undefined ? 100_000 : 10_000_000
const STREAMS = 20
const MINUTES = process.env.PLASMA_LONG === undefined ? 2 : 60
/** What the heap may be larger by at the end, whatever went through it: compiled code, and tables that are full. */
const HEAP_BYTES = 8 << 20

const echo: OpenStream = (stream) => {
  const chunks: Uint8Array[] = []
  return {
    data: (chunk) => chunks.push(Buffer.from(chunk)),
    end: () => stream.sendAll({ ':status': '200' }, Buffer.concat(chunks), { 'x-last': 'yes' }),
    drained() {},
    gone() {},
  }
}

const NEVER = (): boolean => false

class Served {
  readonly door: Door
  readonly #server: Server
  /** Told of whatever a client sends. */
  whenHeard: (chunk: Buffer) => void = () => {}

  constructor(door: Door) {
    this.door = door
    this.#server = createServer((socket) => {
      door.accept(socket)
      socket.on('data', (chunk: Buffer) => this.whenHeard(chunk))
    })
  }

  get port(): number {
    return (this.#server.address() as { port: number }).port
  }

  listen(): Promise<void> {
    return new Promise((resolve) => this.#server.listen(0, '127.0.0.1', resolve))
  }

  /** Sends the pieces and says no more; what came back until `enough`, or until the other side ended it. */
  talk(pieces: readonly Buffer[], enough: (heard: Buffer) => boolean): Promise<Buffer> {
    const { port } = this
    const heard: Buffer[] = []
    return new Promise((resolve) => {
      const socket: Socket = connect(port, '127.0.0.1', () => {
        for (const piece of pieces) socket.write(piece)
        if (enough === NEVER) socket.end()
      })
      const done = () => {
        socket.destroy()
        resolve(Buffer.concat(heard))
      }
      socket.on('data', (chunk: Buffer) => {
        heard.push(chunk)
        if (enough(Buffer.concat(heard))) done()
      })
      socket.on('error', done)
      socket.on('close', done)
    })
  }

  async close(): Promise<void> {
    this.#server.close()
    await this.door.close(0)
  }
}

const ours = new Served(new FrameDoor(ETCD_DOOR, echo))
const nodes = new Served(new Http2Door(ETCD_DOOR, echo))

function cut(bytes: Buffer, random: Random): Buffer[] {
  const pieces: Buffer[] = []
  for (let at = 0; at < bytes.length; ) {
    const length = 1 + random.below(random.below(4) === 0 ? 20_000 : 100)
    pieces.push(bytes.subarray(at, at + length))
    at += length
  }
  return pieces
}

/** Behind the preface, which the listener has looked at: a frame lost, doubled, moved, or with other bytes. */
function broken([preface, ...frames]: readonly Buffer[], random: Random): Buffer[] {
  const bytes = [...frames]
  for (let i = 1 + random.below(4); i > 0; i--) {
    const at = random.below(bytes.length)
    const frame = bytes[at] as Buffer
    const way = random.below(6)
    if (way === 0) bytes.splice(at, 1)
    else if (way === 1) bytes.splice(random.below(bytes.length), 0, frame)
    else if (way === 2) bytes.splice(random.below(bytes.length), 0, ...bytes.splice(at, 1))
    else if (way === 3) bytes[at] = frame.subarray(0, random.below(frame.length + 1))
    else {
      const touched = Buffer.from(frame)
      touched[random.below(way === 4 ? 9 : frame.length)] = random.below(256)
      bytes[at] = touched
    }
    if (bytes.length === 0) break
  }
  return [preface as Buffer, ...bytes]
}

/** What Node's client sends for as many requests, frame by frame: Huffman's code, and a table that fills. */
async function capture(served: Served, requests: number): Promise<Buffer[]> {
  const heard: Buffer[] = []
  served.whenHeard = (chunk) => heard.push(chunk)
  const session = connectHttp2(`http://127.0.0.1:${served.port}`)
  const answers = Array.from({ length: requests }, async (_, i) => {
    const fields = {
      ':method': 'POST',
      ':path': `/echo/${i % 7}`,
      'x-number': `${i}`,
      te: 'trailers',
    }
    const stream = session.request(fields)
    stream.end(Buffer.alloc(100 * i, 'x'))
    for await (const _ of stream);
  })
  await Promise.all(answers)
  session.close()
  served.whenHeard = () => {}
  const bytes = Buffer.concat(heard)
  const frames = [bytes.subarray(0, PREFACE.length)]
  for (let at = PREFACE.length; at < bytes.length; ) {
    const end = at + 9 + bytes.readUIntBE(at, 3)
    frames.push(bytes.subarray(at, end))
    at = end
  }
  return frames
}

/** As far as a server reads: whatever is behind the first frame that was touched may be passed over. */
function framesRead(sent: readonly Buffer[], right: readonly Buffer[]): number {
  const touched = sent.findIndex((frame, i) => right[i]?.equals(frame) !== true)
  return touched < 0 ? sent.length : touched + 1
}

function heapBytes(): number {
  collectGarbage()
  return process.memoryUsage().heapUsed
}

describe('HTTP/2 from bytes', { timeout: MINUTES * 60_000 }, () => {
  before(() => Promise.all([ours.listen(), nodes.listen()]))
  after(() => Promise.all([ours.close(), nodes.close()]))

  it('a right conversation, cut anywhere, is answered in full, and as node:http2 answers it', async () => {
    await fc.assert(
      fc.asyncProperty(fc.nat(), async (seed) => {
        const random = new SeededRandom(seed)
        const { frames, bodies } = conversation(random, 1 + random.below(STREAMS))
        const pieces = cut(Buffer.concat(frames), random)
        const all = (heard: Buffer) => answersIn(heard).size === bodies.size
        for (const served of [ours, nodes]) {
          const answers = answersIn(await served.talk(pieces, all))
          assert.deepEqual(answers, new Map([...bodies].filter(([id]) => answers.has(id))))
          assert.equal(answers.size, bodies.size)
        }
      }),
      { numRuns: 100 },
    )
  })

  it('broken conversations, made up and captured, end their own connection at most', async () => {
    const random = new SeededRandom(1)
    const probe = conversation(new SeededRandom(2), 3)
    const made = Array.from({ length: 100 }, () => conversation(random, 5 * STREAMS).frames)
    const captured = await capture(ours, 5 * STREAMS)
    let frames = 0
    let heapBefore = 0
    while (frames < FRAMES) {
      if (heapBefore === 0 && frames > FRAMES / 10) heapBefore = heapBytes()
      const talks = Array.from({ length: 8 }, () => {
        const right = random.below(2) === 0 ? captured : (made[random.below(100)] as Buffer[])
        const sent = broken(right, random)
        frames += framesRead(sent, right)
        return ours.talk(random.below(10) === 0 ? sent : [Buffer.concat(sent)], NEVER)
      })
      const sound = ours.talk(probe.frames, (heard) => answersIn(heard).size === probe.bodies.size)
      assert.equal(answersIn(await sound).size, probe.bodies.size)
      await Promise.all(talks)
    }
    while (ours.door.connections() > 0) await new Promise((resolve) => setImmediate(resolve))
    const grown = heapBytes() - heapBefore
    assert.ok(grown < HEAP_BYTES, `${grown} bytes more than after a tenth of ${frames} frames`)
  })

  it('any bytes are fields or a malformed block, and nothing else', () => {
    fc.assert(
      fc.property(fc.array(fc.uint8Array({ maxLength: 200 }), { maxLength: 10 }), (blocks) => {
        const reader = new HeaderReader()
        for (const block of blocks) {
          try {
            reader.read(Buffer.from(block))
          } catch (error) {
            assert.ok(error instanceof ConnectionError, String(error))
          }
        }
      }),
      { numRuns: 20_000 },
    )
  })
})
