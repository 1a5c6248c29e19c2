/**
 * RFC conformance, checked by an independent client: `cases.py`, built on Debian's `hpack` and
 * `hyperframe`.
 */

import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { createServer } from 'node:net'
import { after, before, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { Http2Transport } from '../../../src/rpc/h2/transport.ts'
import {
  type StreamHandler,
  type StreamReceiver,
  TRANSPORT_DEFAULTS,
  type TransportOptions,
  type TransportStream,
} from '../../../src/rpc/transport.ts'

/** The system Python, because other installations do not see Debian's packages. */
const PYTHON = '/usr/bin/python3'
const CASES = fileURLToPath(new URL('./cases.py', import.meta.url))
const installed = spawnSync(PYTHON, ['-c', 'import hpack, hyperframe']).status === 0
const skip = !installed && process.env.CI === undefined && 'needs python3-h2'

interface Case {
  readonly section: string
  readonly text: string
  /** What the client observed if the case failed; empty if it passed. */
  readonly failure?: string
}

const OPTIONS: TransportOptions = { ...TRANSPORT_DEFAULTS, maxConcurrentStreams: 100 }

/** The endpoints that `cases.py` expects. */
const open: StreamHandler = (stream) => {
  const chunks: Uint8Array[] = []
  const receiver: StreamReceiver = {
    data: (chunk) => chunks.push(Buffer.from(chunk)),
    end: () => respond(stream, Buffer.concat(chunks)),
    drained() {},
    aborted() {},
  }
  if (stream.fields[':path'] === '/pause') stream.pause()
  return receiver
}

function respond(stream: TransportStream, body: Buffer): void {
  const path = stream.fields[':path'] ?? ''
  const [, route, count] = path.split('/')
  if (route === 'hold') return
  if (route === 'echo') stream.sendResponse({ ':status': '200' }, body, { 'x-last': 'yes' })
  else if (route === 'fields') {
    const fields = Buffer.from(JSON.stringify(stream.fields))
    stream.sendResponse({ ':status': '200' }, fields, { 'x-last': 'yes' })
  } else if (route === 'size') {
    stream.sendResponse({ ':status': '200' }, Buffer.alloc(Number(count), 'x'), { 'x-last': 'yes' })
  } else stream.sendTrailersOnly({ ':status': '404' })
}

const nameOf = ({ section, text }: Case): string => `${section}: ${text}`

const lines = (output: string): Case[] =>
  output
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as Case)

describe('HTTP/2 conformance', { timeout: 90_000, skip }, () => {
  const listed = installed ? lines(spawnSync(PYTHON, [CASES, '--list']).stdout.toString()) : []
  const found = new Map<string, string>()
  const transport = new Http2Transport(OPTIONS, open)
  const server = createServer((socket) => transport.accept(socket))

  before(async () => {
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const { port } = server.address() as { port: number }
    for (const testCase of lines(await run(port)))
      found.set(nameOf(testCase), testCase.failure as string)
  })
  after(async () => {
    server.close()
    await transport.close(0)
  })

  it('has cases', () => assert.ok(listed.length > 0))

  for (const testCase of listed) {
    it(nameOf(testCase), () => assert.equal(found.get(nameOf(testCase)), ''))
  }
})

function run(port: number): Promise<string> {
  return new Promise((resolve, reject) => {
    execFile(PYTHON, [CASES, String(port)], { timeout: 80_000 }, (error, out, err) =>
      error ? reject(new Error(`${error.message}\n${err}`)) : resolve(out),
    )
  })
}
