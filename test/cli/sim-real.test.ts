/** `plasma sim run --real`. Its checks of the history are tested in test/sim/real.test.ts. */

// @covers sim/real/*.ts sim/iam/real-load.ts src/node/debug

import assert from 'node:assert/strict'
import { globSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it, type TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Child, runProgram } from '../support/child.ts'
import { PLASMA } from '../support/program.ts'

const HEAD = `schedule: 1
name: real
seed: 1
workload: { clients: 2, watchers: 0, keys: 2, operations: 20, think-time: 20ms }
`

/** The cluster's directory is created next to the schedule. */
function prepare(t: TestContext, schedule: string) {
  const cwd = mkdtempSync(join(tmpdir(), 'plasma-sim-real-'))
  t.after(() => rmSync(cwd, { recursive: true, force: true }))
  writeFileSync(join(cwd, 's.yaml'), HEAD + schedule)
  const args = [PLASMA, 'sim', 'run', 's.yaml', '--real']
  return { args, options: { cwd, env: { TMPDIR: cwd }, timeoutMs: 170_000 } }
}

it('applies faults and scripted calls, and lists what it cannot apply', async (t) => {
  const { args, options } = prepare(
    t,
    `cluster: { nodes: 3, shards: 0 }
timeline:
  - { at: 0s, for: 1s, clock: { node: n1, jump: 1s } }
  - { at: 0s, call: { client: a, node: n1, put: { key: /x, value: one }, expect: ok } }
  - { at: 2s, for: 6s, partition: { from: n1, to: rest } }
  - { at: 3s, call: { client: a, node: n1, get: { key: /x }, expect: unavailable } }
  - { at: 3s, call: { client: a, node: n1, get: { key: /x, serializable: true }, returns: two } }
  - { at: 6s, crash: { node: leader, restart: 100ms } }
`,
  )
  const { code, stdout, stderr } = await runProgram(process.execPath, args, options)
  assert.match(stderr, /^not applied:\n {2}s.yaml:7: clock: all nodes use the clock/)
  const report = JSON.parse(stdout)
  assert.deepEqual(
    report.violations.map(({ message }: { message: string }) => message),
    ['s.yaml:11: call: the get of a returned "one"; expected "two"'],
    stderr,
  )
  assert.equal(code, 7)
  assert.deepEqual(report.faults, { partition: 1, crash: 1 })
  assert.match(report.skipped.join(), /s.yaml:7: clock/)
  assert.match(report.approximated.join(), /s.yaml:12: crash: SIGKILL/)
  assert.ok(report.counts.completed >= 10)
  assert.deepEqual(globSync('plasma-real-*', { cwd: options.cwd }), [])
})

it("runs IAM's clients and checkers across the death of the leader", async (t) => {
  const { args, options } = prepare(
    t,
    `cluster: { nodes: 3, shards: 0, iam: true }
timeline: [{ at: 4s, crash: { node: leader, restart: 100ms } }, { at: 10s, for: 1s, pause: { node: n1 } }]
`,
  )
  const { code, stdout, stderr } = await runProgram(process.execPath, args, options)
  assert.equal(code, 0, stderr)
  assert.deepEqual(JSON.parse(stdout).faults, { crash: 1, pause: 1 })
})

it('removes even a paused node and its files on Ctrl-C', { timeout: 100_000 }, async (t) => {
  const { args, options } = prepare(
    t,
    'cluster: { nodes: 1, shards: 0 }\ntimeline: [{ at: 0s, for: 100s, pause: { node: n1 } }]\n',
  )
  const child = new Child(process.execPath, args, options)
  t.after(() => child.stop())
  await child.waitForLine(/pause: n1/, options.timeoutMs)
  const [ready = ''] = globSync(join(options.cwd, 'plasma-real-*/data/n1/ready.json'))
  const { pid } = JSON.parse(readFileSync(ready, 'utf8'))
  assert.equal((await child.stop('SIGINT')).code, 130)
  assert.ok(!readdirSync(options.cwd).some((name) => name.startsWith('plasma-real-')))
  while (isAlive(pid)) await sleep(20, undefined, { signal: t.signal })
})

/** A zombie has no command line. */
function isAlive(pid: number): boolean {
  try {
    return readFileSync(`/proc/${pid}/cmdline`).length > 0
  } catch {
    return false
  }
}
