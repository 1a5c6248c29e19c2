/**
 * One of three processes that do the minimum work of a replicated write. Each generates blocks of
 * rows and sends them to the other two, which write them to classic-level in synced batches and
 * acknowledge. A block completes once it is durable on a majority. There is no Raft, MVCC or gRPC.
 */

import { ClassicLevel } from 'classic-level'
import type { Bytes } from '../../src/base/bytes.ts'
import { type NodeName, nodeName } from '../../src/base/ids.ts'
import type { Log } from '../../src/base/ports.ts'
import { createIdentity } from '../../src/net/swarm/identity.ts'
import { openSwarmLinks, type SwarmLinks } from '../../src/net/swarm/swarm-links.ts'
import { SYSTEM_CLOCK, SYSTEM_RANDOM } from '../../src/runtime/threads/system.ts'
import { keyAt, keyOf, valueText } from '../load/loads.ts'
import { decimal } from '../load/template.ts'

export interface WriterJob {
  /** Number of blocks to generate. */
  readonly blocks: number
  /** Rows per block. */
  readonly rows: number
  readonly keys: number
  /** Maximum blocks in flight. */
  readonly window: number
}

/** Size limit of a synced batch, the same as a shard's. */
const BATCH_BYTES = 1024 * 1024
const KEY_BYTES = keyAt(0).length
const VALUE_BYTES = valueText(decimal(0), decimal(0)).length
const ROW_BYTES = KEY_BYTES + VALUE_BYTES
const HEAD_BYTES = 5
const BLOCK = 0
const ACK = 1
/** Retry delay for a frame dropped because the link's queue was full. */
const RETRY_MS = 1

type Row = readonly [key: Bytes, value: Bytes]

interface Queued {
  readonly block: Bytes
  onDurable(): void
}

class Writer {
  readonly #database: ClassicLevel<Bytes, Bytes>
  readonly #queue: Queued[] = []
  #writing = false

  constructor(database: ClassicLevel<Bytes, Bytes>) {
    this.#database = database
  }

  put(queued: Queued): void {
    this.#queue.push(queued)
    if (!this.#writing) void this.#write()
  }

  /** Group commit: blocks that arrive during a write share the next batch. */
  async #write(): Promise<void> {
    this.#writing = true
    while (this.#queue.length > 0) {
      const batch = this.#database.batch()
      const included: Queued[] = []
      for (let bytes = 0; bytes < BATCH_BYTES && this.#queue.length > 0; ) {
        const queued = this.#queue.shift() as Queued
        bytes += queued.block.length
        for (const [key, value] of rowsOf(queued.block)) batch.put(key, value)
        included.push(queued)
      }
      await batch.write({ sync: true })
      for (const { onDurable } of included) onDurable()
    }
    this.#writing = false
  }
}

class Replicator {
  readonly #links: SwarmLinks
  readonly #writer: Writer
  readonly #peers: readonly NodeName[]
  readonly #acks = new Map<number, number>()
  #job: WriterJob = { blocks: 0, rows: 0, keys: 1, window: 0 }
  #started = 0
  #done = 0
  #onFinished: () => void = () => {}

  constructor(links: SwarmLinks, writer: Writer, peers: readonly NodeName[]) {
    this.#links = links
    this.#writer = writer
    this.#peers = peers
  }

  run(job: WriterJob): Promise<void> {
    this.#job = job
    this.#started = 0
    this.#done = 0
    this.#acks.clear()
    return new Promise((resolve) => {
      this.#onFinished = resolve
      for (let i = 0; i < job.window; i++) this.#begin()
    })
  }

  frame(from: NodeName, frame: Bytes): void {
    const number = new DataView(frame.buffer, frame.byteOffset).getUint32(1)
    if (frame[0] === ACK) this.#onAck(number)
    else
      this.#writer.put({
        block: frame,
        onDurable: () => this.#send(from, allocateFrame(ACK, number, 0)),
      })
  }

  #begin(): void {
    if (this.#started === this.#job.blocks) return
    const number = this.#started++
    const block = makeBlock(number, this.#job)
    for (const peer of this.#peers) this.#send(peer, block)
    this.#writer.put({ block, onDurable: () => this.#onAck(number) })
  }

  #send(to: NodeName, frame: Bytes): void {
    if (!this.#links.send(to, 'raft', frame)) setTimeout(() => this.#send(to, frame), RETRY_MS)
  }

  #onAck(number: number): void {
    const acks = (this.#acks.get(number) ?? 0) + 1
    this.#acks.set(number, acks)
    if (acks !== MAJORITY) return
    this.#done++
    if (this.#done === this.#job.blocks) this.#onFinished()
    else this.#begin()
  }
}

const MAJORITY = 2

function allocateFrame(kind: number, number: number, payloadBytes: number): Bytes {
  const frame = new Uint8Array(HEAD_BYTES + payloadBytes)
  frame[0] = kind
  new DataView(frame.buffer).setUint32(1, number)
  return frame
}

function makeBlock(number: number, { rows, keys }: WriterJob): Bytes {
  const block = allocateFrame(BLOCK, number, rows * ROW_BYTES)
  const into = Buffer.from(block.buffer)
  for (let i = 0; i < rows; i++) {
    const access = number * rows + i
    const key = keyAt(keyOf(access, keys))
    const value = valueText(decimal(0), decimal(Math.floor(access / keys)))
    into.write(key + value, HEAD_BYTES + i * ROW_BYTES, 'latin1')
  }
  return block
}

function rowsOf(block: Bytes): Row[] {
  const rows: Row[] = []
  for (let offset = HEAD_BYTES; offset < block.length; offset += ROW_BYTES) {
    const value = offset + KEY_BYTES
    rows.push([block.subarray(offset, value), block.subarray(value, offset + ROW_BYTES)])
  }
  return rows
}

const noop = (): void => {}
const NULL_LOG: Log = { debug: noop, info: noop, warn: noop, error: noop }

async function main([name, port, directory, ...others]: readonly string[]): Promise<void> {
  const database = new ClassicLevel<Bytes, Bytes>(directory as string, {
    keyEncoding: 'view',
    valueEncoding: 'view',
    writeBufferSize: 16 * 1024 * 1024,
    maxFileSize: 16 * 1024 * 1024,
    cacheSize: 32 * 1024 * 1024,
  })
  await database.open()
  const up = new Set<string>()
  let replicator: Replicator | undefined
  const links = await openSwarmLinks({
    cluster: 'bare',
    secrets: ['benchmark cluster secret'],
    node: nodeName(name as string),
    identity: createIdentity(),
    shards: 0,
    clientUrl: 'http://127.0.0.1:1',
    host: '127.0.0.1',
    port: Number(port),
    bootstrap: others.map((other) => other.slice(other.indexOf('@') + 1)),
    events: {
      up: (peer) => {
        up.add(peer.name)
        if (up.size === others.length) process.send?.({ ready: true })
      },
      down: noop,
      frame: (peer, _lane, frame) => replicator?.frame(peer.name, frame),
    },
    greeting: () => new Uint8Array(),
    admit: () => ({ type: 'accept' }),
    clock: SYSTEM_CLOCK,
    random: SYSTEM_RANDOM,
    log: NULL_LOG,
  })
  const peers = others.map((other) => nodeName(other.slice(0, other.indexOf('@'))))
  replicator = new Replicator(links, new Writer(database), peers)
  process.on('message', (job: WriterJob) => {
    void replicator.run(job).then(() => process.send?.({ done: true }))
  })
}

void main(process.argv.slice(2))
