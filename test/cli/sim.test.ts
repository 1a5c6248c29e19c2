/** Runs the subcommands of `plasma sim` on a schedule that fails within a few events. */

import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, it } from 'node:test'
import { runProgram } from '../support/child.ts'
import { PLASMA } from '../support/program.ts'

const cwd = mkdtempSync(join(tmpdir(), 'plasma-sim-'))
after(() => rmSync(cwd, { recursive: true }))

const sim = (...args: readonly string[]) =>
  runProgram(process.execPath, [PLASMA, 'sim', ...args], { cwd })

it('shrinks a failing schedule to a file that replays with the same hash', async () => {
  writeFileSync(
    join(cwd, 'slow.yaml'),
    `schedule: 1
name: slow
seed: 1
cluster: { nodes: 1 }
workload: { clients: 2, watchers: 0, duration: 5s, think-time: 100ms }
timeline:
  - { at: 1s, for: 10ms, pause: { node: n1 } }
  - { at: 2s, for: 1500ms, stall-disk: { node: n1 } }
expect: { latency: { max: 1s } }
`,
  )
  const shrunk = await sim('shrink', 'slow.yaml', '--attempts', '20')
  assert.equal(shrunk.code, 7, shrunk.stderr)
  const { file, html, hash, after: size } = JSON.parse(shrunk.stdout)
  assert.equal(size.faults, 1)
  assert.ok(existsSync(join(cwd, html)))
  const replayed = await sim('run', file)
  assert.deepEqual([replayed.code, JSON.parse(replayed.stdout).hash], [7, hash])
  assert.match(replayed.stderr, /stall-disk on n1.*\nreplay: plasma sim run sim-failures/s)
})

it('rejects bad arguments with code 5, which no verdict has', async () => {
  const cases = [
    [['flare', '--seeds', '9..1'], /an ascending range/],
    [['rnu', 'slow.yaml'], /unknown command 'rnu'/],
    [['fuzz', '--suite', 'flair'], /unknown suite flair/],
    [['run', 'missing.yaml'], /^plasma: missing.yaml: no such file\n$/],
  ] as const
  for (const [args, message] of cases) {
    const { code, stderr } = await sim(...args)
    assert.equal(code, 5, stderr)
    assert.match(stderr, message)
  }
})
