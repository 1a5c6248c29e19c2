/**
 * Skips a Raft entry that cannot be applied, on real processes, following docs/guides/recovery.md.
 */

// @covers src/{cli,node}/offline/** src/actors/raft-peer/apply-failure.ts

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../src/client/connect.ts'
import { textOf } from '../../src/client/values.ts'
import { runProgram } from '../support/child.ts'
import { SHORT_TICKS, TestCluster } from '../support/cluster.ts'
import { GARBAGE, injectEntry } from '../support/inject-entry.ts'
import { PLASMA } from '../support/program.ts'

test('the logged command restores service', { timeout: 240_000 }, async (t) => {
  const cluster = await TestCluster.start({ sets: [SHORT_TICKS] })
  const client = connect({ endpoints: cluster.endpoints, timeoutMs: 30_000 })
  t.after(() => {
    client.close()
    return cluster.stop()
  })
  await cluster.leader()
  await client.kv.put('before', 'v')
  await cluster.waitForCatchUp()
  await Promise.all([0, 1, 2].map((i) => cluster.kill(i)))
  for (const i of [0, 1]) await injectEntry(cluster.node(i).data)

  const children = await Promise.all([0, 1].map((i) => cluster.startNode(i)))
  const line = await Promise.any(
    children.map((child) => child.waitForLine(/cannot be applied/, 60_000)),
  )
  const { command, group, index } = JSON.parse(line)
  const run = (i: number, ...extraArgs: string[]) => {
    const [, ...args] = command.replace('CONFIG', cluster.node(i).file).split(' ')
    return runProgram(process.execPath, [PLASMA, ...args, ...extraArgs], { timeoutMs: 60_000 })
  }
  const assertRejected = async (pattern: RegExp, ...extraArgs: string[]) => {
    const { code, stderr } = await run(0, ...extraArgs)
    assert.equal(code, 1, stderr)
    assert.match(stderr, pattern)
  }
  await assertRejected(/is in use by process/)
  await assertRejected(/Expected a positive integer/, '--index', '1e3')

  await Promise.all([cluster.child(0).stop('SIGTERM'), cluster.kill(1)])
  assert.match((await run(0, '--dry-run')).stdout, /cannot be decoded.*\n.*nothing was changed/)
  for (const i of [0, 1]) {
    const { code, stdout, stderr } = await run(i)
    assert.equal(code, 0, stderr)
    assert.match(stdout, /skipped; a copy is in/)
  }
  assert.match((await run(2)).stdout, /does not have entry/)
  const copy = readFileSync(join(cluster.node(0).data, `skipped-${group}-${index}.json`), 'utf8')
  assert.equal(JSON.parse(copy).data, GARBAGE.toString('base64'))

  await Promise.all([0, 1, 2].map((i) => cluster.startNode(i)))
  await cluster.leader()
  await client.kv.put('after', 'v')
  await cluster.waitForCatchUp()
  const { kvs } = await client.kv.get('before')
  assert.deepEqual(
    kvs.map(({ value }) => textOf(value)),
    ['v'],
  )
})
