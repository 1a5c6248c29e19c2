/** The agent's start and end on a real host. No cluster is needed. */

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { CommandError, type SmokeContext } from 'plasma-cluster/cli'
import { connect, type PlasmaClient } from 'plasma-cluster/client'
import { fencingOf, runAgentFrom } from '../../../apps/vmc/agent/main.ts'
import { processPrefix } from '../../../apps/vmc/qemu/hypervisor.ts'
import { checks, missing } from '../../../apps/vmc/smoke.ts'
import { CallFailed } from '../../../src/client/failure.ts'
import { until } from '../../support/cluster.ts'
import { unused } from '../../support/unused.ts'

const skip = process.platform !== 'linux'

function directoryOf(t: TestContext): string {
  const root = fs.mkdtempSync(join(tmpdir(), 'plasma-vmc-agent-'))
  t.after(() => fs.rmSync(root, { recursive: true }))
  return root
}

test('a directory that cannot be used gives a clear error', { skip }, async (t) => {
  const root = directoryOf(t)
  const file = join(root, 'agent.yaml')
  fs.writeFileSync(join(root, 'key'), 'secret')
  fs.mkdirSync(join(root, 'data'))
  fs.writeFileSync(join(root, 'data/runs'), '')
  async function fails(settings: string, message: RegExp): Promise<void> {
    const common = `cluster: { endpoints: ['127.0.0.1:1'], tokenFile: key }
data: data\naccelerator: tcg\nqemu: sh\nqemuImg: sh\n`
    fs.writeFileSync(file, common + settings)
    const running = runAgentFrom(file, { info() {}, warn() {} }, t.signal)
    await assert.rejects(running, CommandError)
    await assert.rejects(running, message)
  }
  await fails('name: h1\nimages: key/images', /images: .* is not an accessible directory/)
  await fails('name: h1\nimages: key', /images: .* is not an accessible directory/)
  await fails('name: h1\nimages: .', /cannot use the data directory: .*runs/)
  await fails('name: h2\nimages: .', /belongs to the host h1. If it is a copy, remove it/)
})

test('a fence command ends with the agent, and does not succeed', { skip }, async (t) => {
  const started = join(directoryOf(t), 'started')
  const script = 'trap "exit 0" TERM; touch "$0"; for i in $(seq 100); do sleep 0.1; done'
  const stop = new AbortController()
  const command: [string, ...string[]] = ['sh', '-c', script, started]
  const fencing = fencingOf({ fence: { command, afterSeconds: 1 } }, 'agent.yaml', stop.signal)
  const running = fencing!.powerOff('h1')
  await until(30_000, String, () => fs.existsSync(started))
  stop.abort()
  await assert.rejects(running)
})

/** A cluster that completes the setup, and then no longer responds. */
function silentCluster(t: TestContext): PlasmaClient {
  const client = connect({ endpoints: ['127.0.0.1:1'] })
  t.after(() => client.close())
  client.iam.write = async () => []
  client.iam.record = () => Promise.reject(new CallFailed('a:1', 5, 'not found', 'refused'))
  client.tokens.createCredential = async () => ({ id: 'id', secret: 'secret' })
  client.actors.call = () => new Promise(() => {})
  return client
}

test('the smoke check ends its guest without a cluster', { skip: missing() }, async (t) => {
  const root = directoryOf(t)
  const { TMPDIR = tmpdir() } = process.env
  process.env.TMPDIR = root
  t.after(() => (process.env.TMPDIR = TMPDIR))
  const cleanups: Parameters<SmokeContext['defer']>[0][] = []
  const defer = cleanups.unshift.bind(cleanups)
  void checks[0]!.run({
    client: silentCluster(t),
    endpoints: ['127.0.0.1:1'],
    credentials: undefined,
    token: undefined,
    get flare() {
      return unused()
    },
    name: 'smoke',
    connectAs: unused,
    defer,
  })
  const identities = () => fs.globSync(join(root, '*/data/identity'))
  await until(30_000, String, () => identities().length > 0)
  const name = processPrefix(fs.readFileSync(identities()[0]!, 'utf8').slice(0, 32))
  const guest = spawn('sh', ['-c', 'read line', '-name', name])
  const exit = once(guest, 'exit')
  for (const cleanup of cleanups) await cleanup()
  guest.stdin.destroy()
  assert.deepEqual(await exit, [null, 'SIGKILL'])
})
