/** The state of standard output never blocks or crashes a process that logs, on any thread. */

// @covers src/node/telemetry/log*

import assert from 'node:assert/strict'
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, it } from 'node:test'
import { runProgram } from '../../support/child.ts'

const PROGRAM = join(import.meta.dirname, 'logging-process.ts')
/** More than a pipe and the buffer hold together. */
const FLOOD = '2000'
const LIMIT = { timeout: 60_000, killSignal: 'SIGKILL' } as const
const directory = mkdtempSync(join(tmpdir(), 'plasma-logger-'))
after(() => rmSync(directory, { recursive: true }))

function start(output: number | 'pipe', count = FLOOD) {
  const child = spawn(process.execPath, [PROGRAM, count], {
    ...LIMIT,
    stdio: ['ignore', output, output],
  })
  return { child, code: once(child, 'exit').then(([code]) => code) }
}

it('the lines of all threads, warnings and the fatal line are written before the exit', async () => {
  const file = join(directory, 'log')
  assert.equal(await start(openSync(file, 'a'), '100').code, 70)
  const piped = await runProgram(process.execPath, [PROGRAM, '100'], { timeoutMs: LIMIT.timeout })
  assert.equal(piped.stderr, '')
  for (const text of [readFileSync(file, 'utf8'), piped.stdout]) {
    const records = text
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line))
    assert.equal(records.length, 202)
    assert.equal(records.filter(({ shard }) => shard === 1).length, 100)
    assert.ok(records.some(({ message }) => message === 'a warning'))
    assert.ok(records.some(({ fatal }) => fatal))
  }
})

it('after an overflow the fatal line and the count are written', async () => {
  const file = join(directory, 'overflow')
  assert.equal(await start(openSync(file, 'a')).code, 70)
  const text = readFileSync(file, 'utf8')
  assert.match(text, /"fatal":true/)
  const counts = [...text.matchAll(/"dropped":(\d+)/g)].map(([, count]) => Number(count))
  const written = text.match(/"a line"|"a warning"/g)?.length ?? 0
  assert.equal(
    counts.reduce((sum, count) => sum + count, written),
    2 * Number(FLOOD) + 1,
  )
})

it('logging survives a full volume', {
  skip: !existsSync('/dev/full') && 'needs /dev/full',
}, async () => {
  assert.equal(await start(openSync('/dev/full', 'w')).code, 70)
})

it('logging survives an unread named pipe', async () => {
  const path = join(directory, 'pipe')
  execFileSync('mkfifo', [path])
  assert.equal(await start(openSync(path, 'r+')).code, 70)
})

it('logging survives an unread socket', async () => {
  assert.equal(await start('pipe').code, 70)
})

it('logging survives a closed socket', async () => {
  const { child, code } = start('pipe')
  child.stdout?.destroy()
  child.stderr?.destroy()
  assert.equal(await code, 70)
})

const ON_STOPPED_TERMINAL = `
import os, subprocess, sys, termios
master, terminal = os.openpty()
termios.tcflow(terminal, termios.TCOOFF)
sys.exit(subprocess.run(sys.argv[1:], stdout=terminal, stderr=terminal, timeout=50).returncode)
`
const canStopTerminal =
  process.env.CI === 'true' ||
  (process.platform === 'linux' && spawnSync('python3', ['-V']).status === 0)

it('logging survives a stopped terminal', {
  skip: !canStopTerminal && 'needs Linux and python3',
}, async () => {
  const args = ['-c', ON_STOPPED_TERMINAL, process.execPath, PROGRAM, FLOOD]
  const { code, stderr } = await runProgram('python3', args, { timeoutMs: LIMIT.timeout })
  assert.equal(code, 70, stderr)
})
