/** Runs the programs in `examples` against a real cluster. */

// @covers src/client/{chainfire,flaredb}/** src/api/chainfire/locks

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { connect, textOf } from '../../src/client/flaredb/index.ts'
import { Child, runProgram } from '../support/child.ts'
import { TestCluster } from '../support/cluster.ts'

const ROOT = join(import.meta.dirname, '../..')
const LINE_MS = 20_000

describe('the examples', { timeout: 120_000 }, () => {
  let cluster: TestCluster
  let env: Record<string, string>
  const hosts: Child[] = []

  before(async () => {
    cluster = await TestCluster.start()
    env = { PLASMA_ENDPOINTS: cluster.endpoints.join(','), NO_COLOR: '1' }
    const db = connect({ endpoints: cluster.endpoints })
    await db.namespace().put('first', '1', { timeoutMs: 30_000 })
    db.close()
  })
  after(async () => {
    await Promise.all(hosts.map((host) => host.stop('SIGKILL')))
    await cluster.stop()
  })

  const argv = (file: string) => ['--conditions=plasma-source', join(ROOT, 'examples', file)]
  const run = (file: string) => runProgram(process.execPath, argv(file), { env, timeoutMs: 60_000 })
  function host(name: string): Child {
    const child = new Child(process.execPath, [...argv('vm-lock/host.ts'), name], { env })
    hosts.push(child)
    return child
  }

  it('objects: watches, schedules and lists each object, and rejects a stale update', async () => {
    const { code, stdout, stderr } = await run('objects/main.ts')
    assert.equal(code, 0, stderr)
    const names = Array.from({ length: 10 }, (_, i) => `web-${i}`)
    for (const name of names) assert.match(stdout, new RegExp(`~ ${name} runs on`))
    const pages = stdout.split('\n').filter((line) => /^ {2}web-\d on/.test(line))
    const listed = pages.map((page) => page.match(/web-\d/g) ?? [])
    assert.deepEqual(listed, [names.slice(0, 4), names.slice(4, 8), names.slice(8)])
    assert.match(stdout, /Bob's update was rejected: web-0: the version is \d+, not \d+/)
    const db = connect({ endpoints: cluster.endpoints })
    const row = await db.namespace().get('k8s/acme/shop/pods/default/web-0')
    db.close()
    assert.equal(JSON.parse(textOf(row?.value ?? new Uint8Array())).spec.image, 'shop:2')
  })

  it('vm-lock: the second host takes over from a killed host and resumes its state', async () => {
    const { code, stdout, stderr } = await run('vm-lock/main.ts')
    assert.equal(code, 0, stderr)
    const [before = '', afterKill = ''] = stdout.split('kill -9')
    assert.match(before, /berlin +waits/)
    assert.doesNotMatch(before, /berlin +(has|web)/)
    const [last = 0, next = 0] = [heartbeatsIn(before).at(-1), heartbeatsIn(afterKill)[0]]
    assert.ok(last > 0 && next > last, stdout)
  })

  it('vm-lock: a host suspended past its lease expiry cannot write', async () => {
    const sleeper = host('sleeper')
    await sleeper.waitForLine(/web heartbeat/, LINE_MS)
    sleeper.process.kill('SIGSTOP')
    const successor = host('successor')
    await successor.waitForLine(/web heartbeat/, LINE_MS)
    sleeper.process.kill('SIGCONT')
    await sleeper.waitForLine(/no longer holds the lock/, LINE_MS)
    const [, resumedAt] = /after (\d+) heartbeats/.exec(successor.output) ?? []
    const late = heartbeatsIn(sleeper.output).filter((count) => count > Number(resumedAt))
    assert.deepEqual(late, [], sleeper.output)
    await successor.stop()
    assert.match(successor.output, /no longer holds the lock/)
  })
})

const heartbeatsIn = (output: string): number[] =>
  [...output.matchAll(/web heartbeat: (\d+)/g)].map(([, count]) => Number(count))
