/** Runs `plasma bench` at a tiny scale. */

// @covers bench src/local

import assert from 'node:assert/strict'
import { globSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, it } from 'node:test'
import type { Report } from '../../bench/report.ts'
import { Child, runProgram } from '../support/child.ts'
import { ETCD, unlessEtcd } from '../support/etcd.ts'
import { PLASMA } from '../support/program.ts'

const root = mkdtempSync(join(tmpdir(), 'plasma-bench-test-'))
const newDirectory = (): string => mkdtempSync(join(root, 'd'))

async function bench(...args: readonly string[]) {
  const TMPDIR = newDirectory()
  const command = [PLASMA, 'bench', '--scale', '0.005', ...args]
  const done = await runProgram(process.execPath, command, { env: { TMPDIR }, timeoutMs: 240_000 })
  assert.notEqual(done.code, null, `timed out after:\n${done.stderr}`)
  assertNothingRemains(TMPDIR)
  return { ...done, report: JSON.parse(done.stdout) as Report }
}

/** The arguments of the runner and of every node contain the directory. */
function assertNothingRemains(directory: string): void {
  const commands = globSync('/proc/[0-9]*').flatMap((path) => {
    try {
      return readFileSync(join(path, 'cmdline'), 'utf8')
    } catch {
      // The process has exited.
      return []
    }
  })
  assert.deepEqual(
    commands.filter((command) => command.includes(directory)),
    [],
  )
  assert.deepEqual(readdirSync(directory), [])
}

describe('plasma bench', { skip: process.platform !== 'linux' }, () => {
  after(() => rmSync(root, { recursive: true, force: true }))

  it('compares a row with etcd, and writes the reports', { skip: unlessEtcd() }, async () => {
    const out = newDirectory()
    const args = ['put-256', '--systems', 'etcd,shards=2', '--etcd', ETCD, '--out', out]
    const { code, stderr, report } = await bench(...args)
    assert.equal(code, 0, stderr)
    assert.match(report.environment.etcd ?? '', /^3\./)
    assert.deepEqual(
      report.results.map(({ system, ratio = 0 }) => [system, ratio > 0]),
      [
        ['etcd', false],
        ['shards=2', true],
      ],
    )
    for (const { system, measurement, costs } of report.results) {
      assert.ok(measurement && measurement.peakBytes > 0)
      assert.ok(costs && costs.busiestThreadMicros > 0 && costs.packets > 0)
      assert.equal((costs.turns ?? 0) > 0, system !== 'etcd')
      assert.equal(typeof costs.writeAmplification, 'number')
    }
    const read = (name: string): string => readFileSync(join(out, name), 'utf8')
    assert.deepEqual(JSON.parse(read('results.json')), report)
    assert.match(read('results.md'), /^## Costs$/m)
    assert.match(read('results.md'), /^\| floor \| put-256 \| rate \| 1\.30× \| /m)
  })

  it('warns about an old etcd, and goes on after a system has failed', async () => {
    const etcd = join(newDirectory(), 'etcd')
    writeFileSync(etcd, '#!/bin/sh\necho "etcd Version: 3.4.1"\n', { mode: 0o755 })
    const args = ['--systems', 'etcd,shards=0', '--etcd', etcd, '--rows', 'big-range,big-list']
    const { code, report } = await bench(...args)
    assert.equal(code, 1)
    assert.match(report.environment.warnings.join(), /etcd 3\.4\.1 is older than 3\.5; install/)
    assert.deepEqual(
      report.results.map(({ error }) => error && /^n\d exited with 0/.test(error)),
      [true, undefined, true, undefined],
    )
  })

  it('calls durable actors on one node, and installs no peer that it does not need', async () => {
    const { code, stderr, report } = await bench('durable-one-single', '--systems', 'etcd,shards=0')
    assert.equal(code, 0, stderr)
    assert.deepEqual(
      report.results.map(({ system }) => system),
      ['shards=0'],
    )
    assert.equal(report.environment.workerd, undefined)
  })

  it('says what to do if a peer cannot be installed, and keeps no part of it', async () => {
    const XDG_CACHE_HOME = newDirectory()
    const env = { XDG_CACHE_HOME, PATH: newDirectory() }
    const { code, stderr } = await runProgram(process.execPath, [PLASMA, 'bench', 'durable-one'], {
      env,
    })
    assert.equal(code, 1)
    assert.match(stderr, /cannot install restate: .*ENOENT; .* or leave restate out of --systems/)
    assert.deepEqual(readdirSync(join(XDG_CACHE_HOME, 'plasma-bench')), [])
  })

  it('leaves no processes or files after SIGINT', async () => {
    const TMPDIR = newDirectory()
    const args = [PLASMA, 'bench', '--scale', '0.05', '--systems', 'shards=0']
    const child = new Child(process.execPath, args, { env: { TMPDIR } })
    await child.waitForLine(/put-cold, shards=0/, 120_000)
    assert.equal((await child.stop('SIGINT')).code, 1)
    assert.match(child.output, /the run was cut short/)
    assertNothingRemains(TMPDIR)
  })
})
