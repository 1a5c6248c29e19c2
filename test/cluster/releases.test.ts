/** Opens the data that earlier releases wrote, and runs the actors that they deployed. */

// @covers upgrades src/formats/backup src/node/restore src/core/durable/record.ts src/workflows/{state,journal}.ts

import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { it, type TestContext } from 'node:test'
import { brotliDecompressSync } from 'node:zlib'
import { connect } from '../../src/client/index.ts'
import { buildRelease, unlessInHistory } from '../releases/build.ts'
import { PREVIOUS, RECORDED_WRITES, RELEASES } from '../releases/releases.ts'
import { connectServices } from '../releases/services.ts'
import { TestCluster } from '../support/cluster.ts'
import { PLASMA } from '../support/program.ts'

for (const { release, clusterVersion, isUpgradable, apiKey, directory } of RELEASES) {
  async function check(t: TestContext, fill: (cluster: TestCluster) => unknown): Promise<void> {
    const cluster = await TestCluster.create({ nodes: 1, sets: ['access=iam'] })
    t.after(() => cluster.stop())
    await fill(cluster)
    await cluster.startNode(0)
    const { servicesOf, close } = connectServices(
      { endpoints: cluster.endpoints, token: apiKey },
      'kept',
    )
    t.after(close)
    for (const service of servicesOf(clusterVersion)) {
      await service.write(RECORDED_WRITES + 1)
      for (let n = 1; n <= RECORDED_WRITES + 1; n++) await service.check(n)
    }
  }

  it(`restores a backup from ${release}`, (t) =>
    check(t, (cluster) => {
      const flags = ['-c', cluster.directory, '--set', 'access=iam']
      return cluster.run(['restore', join(directory, 'cluster.backup'), ...flags])
    }))

  if (!isUpgradable) {
    it(`tells the owner of a data directory from ${release} how to upgrade`, async (t) => {
      const cluster = await TestCluster.create({ nodes: 1, sets: ['access=iam'] })
      t.after(() => cluster.stop())
      execFileSync('tar', ['-xzf', join(directory, 'data.tar.gz'), '-C', cluster.directory])
      assert.equal((await cluster.launch(0).exit).code, 1)
      assert.match(cluster.child(0).output, /to Plasma 0\.3\.0 first, .* upgrade finalize/)
    })
    continue
  }

  it(`opens a data directory from ${release}`, (t) =>
    check(t, (cluster) =>
      execFileSync('tar', ['-xzf', join(directory, 'data.tar.gz'), '-C', cluster.directory]),
    ))

  it(`serves the protobuf API of ${release}`, () => {
    const args = ['breaking', 'proto', '--against', join(directory, 'proto.binpb.gz')]
    const { status, output } = spawnSync('node_modules/.bin/buf', args, {
      cwd: join(import.meta.dirname, '../..'),
    })
    assert.equal(status, 0, output.join(''))
  })
}

// In this directory of 0.2.0, 257 clients have each deposited 1 eight times, and acknowledged no result. The actor has
// evicted the first, and is at its limits of sessions and of results. `calls.json` has each call's ID and reply.
const [previous = assert.fail()] = PREVIOUS
const options = { skip: unlessInHistory(previous) }
it('deduplicates retries against a full session table of 0.2.0', options, async (t) => {
  const { program } = await buildRelease(previous)
  const cluster = await TestCluster.create({ nodes: 1, program, sets: ['access=iam'] })
  t.after(() => cluster.stop())
  const archive = readFileSync(join(import.meta.dirname, '../releases/0.2.0/sessions.tar.br'))
  execFileSync('tar', ['-xf', '-', '-C', cluster.directory], {
    input: brotliDecompressSync(archive),
  })
  const { token, calls } = JSON.parse(readFileSync(join(cluster.directory, 'calls.json'), 'utf8'))
  await cluster.startNode(0)
  const client = connect({ endpoints: cluster.endpoints, token, timeoutMs: 30_000 })
  t.after(() => client.close())
  const deposit = (callId?: string) =>
    client.actors.call('account', 'full', 'deposit', 1, { callId })
  const retry = async ([callId, reply]: [string, number]) =>
    assert.equal(await deposit(callId), reply)
  async function retryAll(): Promise<void> {
    await assert.rejects(retry(calls[0]), /no longer has the results/)
    for (let i = 8; i < calls.length; i += 256)
      await Promise.all(calls.slice(i, i + 256).map(retry))
  }

  await retryAll()
  cluster.token = token
  await cluster.run(['upgrade', 'finalize'], program)
  cluster.program = PLASMA
  let balance = calls.length
  // A part of the table moves to rows, and then the rest.
  for (const count of [4, 40]) {
    await cluster.kill(0)
    await cluster.startNode(0)
    await retryAll()
    for (let i = 0; i < count; i++) assert.equal(await deposit(), ++balance)
  }
  await retryAll()
})
