/** The log writer over destinations that fail, stall and recover. */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import {
  closeSync,
  constants,
  mkdtempSync,
  openSync,
  readFileSync,
  readSync,
  rmSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, it, type TestContext } from 'node:test'
import { LOG_BUFFER_BYTES, LogWriter } from '../../../src/node/telemetry/log-writer.ts'
import { until } from '../../support/cluster.ts'

const { O_NONBLOCK, O_RDONLY, O_WRONLY } = constants
const directory = mkdtempSync(join(tmpdir(), 'plasma-log-'))
after(() => rmSync(directory, { recursive: true }))

const lineOf = (n: number, bytes = 1000): string =>
  `${JSON.stringify({ n, pad: '.'.repeat(bytes) })}\n`
const parse = (text: string): { n?: number; dropped?: number }[] =>
  text
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line))
const eventually = (description: string, condition: () => boolean) =>
  until(20_000, () => description, condition)

/** A writer on a named pipe whose reader the test controls. */
function onPipe(context: TestContext, nonBlocking: boolean) {
  const path = join(mkdtempSync(join(directory, 'pipe-')), 'log')
  execFileSync('mkfifo', [path])
  const openReader = (): number => openSync(path, O_RDONLY | O_NONBLOCK)
  let reader = openReader()
  const destination = { fd: openSync(path, O_WRONLY | O_NONBLOCK), nonBlocking }
  const pipe = {
    dropped: 0,
    text: '',
    writer: new LogWriter({
      destination,
      onDrop(lines) {
        pipe.dropped += lines
      },
    }),
    closeReader: () => closeSync(reader),
    reopenReader() {
      reader = openReader()
    },
    /** Everything received so far. */
    read(): string {
      const buffer = Buffer.alloc(1 << 16)
      try {
        pipe.text += buffer.toString('utf8', 0, readSync(reader, buffer))
      } catch (error) {
        assert.equal((error as NodeJS.ErrnoException).code, 'EAGAIN')
      }
      return pipe.text
    },
  }
  context.after(() => closeSync(reader))
  return pipe
}

for (const nonBlocking of [true, false]) {
  describe(nonBlocking ? 'written directly' : 'written on the thread pool', () => {
    it('an unread pipe drops the oldest lines, and counts each', async (context) => {
      const pipe = onPipe(context, nonBlocking)
      const total = 1300
      for (let n = 0; n < total; n++) pipe.writer.write(lineOf(n))
      const kept = (total - pipe.dropped) * lineOf(0).length
      assert.ok(pipe.dropped > 0 && kept <= LOG_BUFFER_BYTES + 80_000, `kept ${kept} bytes`)
      await eventually('no last line', () => pipe.read().endsWith(lineOf(total - 1)))
      const records = parse(pipe.text)
      const numbers = records.flatMap(({ n }) => n ?? [])
      assert.deepEqual(
        numbers,
        numbers.toSorted((a, b) => a - b),
      )
      assert.equal(numbers.length + pipe.dropped, total)
      assert.deepEqual(
        records.flatMap(({ dropped }) => dropped ?? []),
        [pipe.dropped],
      )
    })

    it('a closed pipe drops lines, and the count is reported without another line', async (context) => {
      const pipe = onPipe(context, nonBlocking)
      pipe.closeReader()
      for (let n = 0; n < 3; n++) pipe.writer.write(lineOf(n))
      await eventually('not dropped', () => pipe.dropped === 3)
      pipe.reopenReader()
      await eventually('no report', () => pipe.read() !== '')
      assert.match(pipe.text, /^\{"level":40,.*"dropped":3,"msg":"log lines were dropped"\}\n$/)
    })
  })
}

it('a torn line does not run into the next one', async (context) => {
  const pipe = onPipe(context, true)
  pipe.writer.write(lineOf(0, 200_000))
  pipe.closeReader()
  await eventually('not dropped', () => pipe.dropped === 1)
  pipe.reopenReader()
  pipe.writer.write(lineOf(1))
  await eventually('no next line', () => pipe.read().includes('"n":1'))
  assert.ok(pipe.text.includes(`\n${lineOf(1)}`))
})

it('a line larger than the buffer does not displace the others', (context) => {
  const pipe = onPipe(context, true)
  for (let n = 0; n < 100; n++) pipe.writer.write(lineOf(n))
  pipe.writer.write(lineOf(100, LOG_BUFFER_BYTES))
  assert.equal(pipe.dropped, 1)
})

it('flushSync writes the queue to a file, and gives up on a pipe that is not read', async (context) => {
  const path = join(directory, 'file')
  const writer = new LogWriter({ destination: { fd: openSync(path, 'a'), nonBlocking: false } })
  for (let n = 0; n < 100; n++) writer.write(lineOf(n))
  writer.flushSync()
  assert.ok(readFileSync(path, 'utf8').includes(lineOf(99)))

  const pipe = onPipe(context, true)
  for (let n = 0; n < 100; n++) pipe.writer.write(lineOf(n))
  pipe.writer.flushSync()
  await eventually('no last line', () => pipe.read().endsWith(lineOf(99)))
})
