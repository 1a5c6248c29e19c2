/** Each startup failure prints one clear line and exits with a non-zero code. */

// @covers src/node/{config,disk,os}/** src/node/{start,error}.ts src/cli/node.ts

import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { runProgram } from '../support/child.ts'
import { TestCluster } from '../support/cluster.ts'
import { defaultShards, PLASMA } from '../support/program.ts'

const TIMEOUT_MS = 30_000

describe('a node that cannot start prints a one-line error', () => {
  let cluster: TestCluster
  let config: string

  before(async () => {
    cluster = await TestCluster.create({ nodes: 2 })
    config = readFileSync(cluster.node(0).file, 'utf8')
    // Run both nodes once to create their data directories.
    await Promise.all([0, 1].map((node) => cluster.startNode(node)))
    await cluster.leader()
    await Promise.all([0, 1].map((node) => cluster.child(node).stop()))
  })
  after(() => cluster?.stop())

  const start = (...sets: readonly string[]): Promise<string> =>
    startupError(cluster.node(0).file, defaultShards(0), ...sets)

  it('for an unknown key, with its line and a suggestion', async () => {
    const file = join(cluster.directory, 'wrong.yml')
    writeFileSync(file, config.replace('node: n1', 'node: n1\nshard: 2'))
    assert.match(await startupError(file), /wrong\.yml:3.*shard.*did you mean shards\?/)
  })

  it('for invalid YAML, with its line', async () => {
    const file = join(cluster.directory, 'broken.yml')
    writeFileSync(file, config.replace('client: {', 'client: {{'))
    const line = config.slice(0, config.indexOf('client: {')).split('\n').length
    // The parser may report the following line.
    assert.match(
      await startupError(file),
      new RegExp(`broken\\.yml:(${line}|${line + 1}): not valid YAML`),
    )
  })

  it('for a port in use, with the process that holds it', async () => {
    const server = createServer().listen(0, '127.0.0.1')
    await once(server, 'listening')
    const address = server.address()
    const port = typeof address === 'object' && address !== null ? address.port : 0
    for (const listener of ['client', 'http']) {
      const line = await start(`${listener}.port=${port}`)
      assert.match(line, new RegExp(`${listener}: .*:${port} is in use by process ${process.pid}`))
    }
    server.close()
  })

  it('for a link port in use', async () => {
    const socket = createSocket('udp4').bind(0, '127.0.0.1')
    await once(socket, 'listening')
    const { port } = socket.address()
    assert.match(await start(`links.port=${port}`), new RegExp(`links: .*${port}`))
    socket.close()
  })

  it('for a listen host that does not resolve', async () => {
    // An empty label fails without asking a DNS server.
    const line = await start(
      'access=iam',
      'http.host=a..invalid',
      `data=${join(cluster.directory, 'unused')}`,
    )
    assert.match(line, /http\.host: cannot resolve a\.\.invalid/)
  })

  it('for a data directory that cannot be written', async () => {
    // Not even root can create a directory under /sys.
    assert.match(await start('data=/sys/plasma'), /data directory \/sys\/plasma cannot be used/)
  })

  it('for a data directory that is a file', async () => {
    const file = join(cluster.directory, 'a-file')
    writeFileSync(file, '')
    assert.match(await start(`data=${file}`), /a-file cannot be used/)
  })

  it('for the data directory of another node', async () => {
    const line = await start(`data=${cluster.node(1).data}`)
    assert.match(line, /belongs to node n2, not to n1/)
  })

  it('for the data directory of another cluster', async () => {
    assert.match(await start('cluster.name=other'), /belongs to another cluster/)
  })

  it('for a data directory locked by a running node', async () => {
    const child = await cluster.startNode(0)
    assert.match(await start(), new RegExp(`in use by process ${child.pid} \\(node n1\\)`))
    await child.stop()
  })

  it('for a newer or older format on disk', async () => {
    const file = join(cluster.node(0).data, 'FORMAT')
    const format = readFileSync(file, 'utf8')
    writeFileSync(file, format.replace(/"diskVersion": \d+/, '"diskVersion": 99'))
    assert.match(await start(), /has cluster version 99, .*; install a newer release/)
    writeFileSync(file, format.replace(/"diskVersion": \d+/, '"diskVersion": 1'))
    assert.match(await start(), /has cluster version 1, .* run Plasma 0\.5\.0/)
    writeFileSync(file, format)
  })

  it('for a damaged FORMAT file', async () => {
    const file = join(cluster.node(0).data, 'FORMAT')
    const format = readFileSync(file, 'utf8')
    writeFileSync(file, format.slice(0, 40))
    assert.match(await start(), /FORMAT is damaged.*--rejoin/)
    writeFileSync(file, format)
  })
})

/** Starts a node that must fail, and returns its only error line. */
async function startupError(file: string, ...sets: readonly string[]): Promise<string> {
  const args = [PLASMA, 'node', '-c', file, ...sets.flatMap((set) => ['--set', set])]
  const { code, stdout, stderr } = await runProgram(process.execPath, args, {
    timeoutMs: TIMEOUT_MS,
  })
  assert.equal(code, 1, `${stdout}${stderr}`)
  const lines = stderr.trim().split('\n')
  assert.equal(lines.length, 1, stderr)
  return lines[0] as string
}
