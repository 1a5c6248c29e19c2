/**
 * HTTP/2 as its RFCs have it, told by a peer that shares no code with us: Debian's python3-h2 brings `hpack` and
 * `hyperframe`, `cases.py` the cases. docs/http2.md is the list of them.
 */

import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { after, before, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { FrameDoor } from '../../../src/rpc/h2/frame-door.ts'
import {
  type DoorOptions,
  type DoorStream,
  ETCD_DOOR,
  type OpenStream,
  type StreamReceiver,
} from '../../../src/rpc/transport.ts'

/** Debian's own: its packages are not seen by others. */
const PYTHON = '/usr/bin/python3'
const CASES = fileURLToPath(new URL('./cases.py', import.meta.url))
const PAGE = fileURLToPath(new URL('../../../docs/http2.md', import.meta.url))
const installed = spawnSync(PYTHON, ['-c', 'import hpack, hyperframe']).status === 0
const skip = !installed && process.env.CI === undefined && 'needs python3-h2'

interface Case {
  readonly section: string
  readonly text: string
  /** Empty: what it must. */
  readonly saw?: string
}

const OPTIONS: DoorOptions = { ...ETCD_DOOR, maxConcurrentStreams: 100 }

/** What `cases.py` says of the server under test. */
const open: OpenStream = (stream) => {
  const chunks: Uint8Array[] = []
  const receiver: StreamReceiver = {
    data: (chunk) => chunks.push(Buffer.from(chunk)),
    end: () => answer(stream, Buffer.concat(chunks)),
    drained() {},
    gone() {},
  }
  if (stream.fields[':path'] === '/pause') stream.pause()
  return receiver
}

function answer(stream: DoorStream, body: Buffer): void {
  const path = stream.fields[':path'] ?? ''
  const [, what, count] = path.split('/')
  if (what === 'hold') return
  if (what === 'echo') stream.sendAll({ ':status': '200' }, body, { 'x-last': 'yes' })
  else if (what === 'fields') {
    const fields = Buffer.from(JSON.stringify(stream.fields))
    stream.sendAll({ ':status': '200' }, fields, { 'x-last': 'yes' })
  } else if (what === 'size') {
    stream.sendAll({ ':status': '200' }, Buffer.alloc(Number(count), 'x'), { 'x-last': 'yes' })
  } else stream.sendOnly({ ':status': '404' })
}

const nameOf = ({ section, text }: Case): string => `${section}: ${text}`

const lines = (output: string): Case[] =>
  output
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as Case)

describe('HTTP/2 to the letter', { timeout: 90_000, skip }, () => {
  const listed = installed ? lines(spawnSync(PYTHON, [CASES, '--list']).stdout.toString()) : []
  const found = new Map<string, string>()
  const door = new FrameDoor(OPTIONS, open)
  const server = createServer((socket) => door.accept(socket))

  before(async () => {
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const { port } = server.address() as { port: number }
    for (const each of lines(await run(port))) found.set(nameOf(each), each.saw as string)
  })
  after(async () => {
    server.close()
    await door.close(0)
  })

  for (const each of listed) {
    it(nameOf(each), () => assert.equal(found.get(nameOf(each)), ''))
  }

  it('has the cases that its page lists, and no others', () => {
    const rows = readFileSync(PAGE, 'utf8').matchAll(
      /^\| (?<section>\S+ \S+|limit) \| (?<text>.+) \|$/gm,
    )
    const told = [...rows].map(({ groups }) => `${groups?.section}: ${groups?.text}`)
    assert.deepEqual(told, listed.map(nameOf))
  })
})

function run(port: number): Promise<string> {
  return new Promise((resolve, reject) => {
    execFile(PYTHON, [CASES, String(port)], { timeout: 80_000 }, (error, out, err) =>
      error ? reject(new Error(`${error.message}\n${err}`)) : resolve(out),
    )
  })
}
