/** Cases that the random simulation does not reach. Most of them play the agents by hand. */

// @covers apps/vmc

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { type ClientContext, simulate } from 'plasma-cluster/sim'
import type { Orders, Report } from '../../../apps/vmc/actors/host.ts'
import { MAX_RUNS_PER_HOST, SCHEDULER_KEY } from '../../../apps/vmc/actors/protocol.ts'
import { host, scheduler, vm, vmConsole } from '../../../apps/vmc/actors.ts'
import { AgentProcess } from './agent-process.ts'
import { Datacenter } from './datacenter.ts'

const directory = mkdtempSync(join(tmpdir(), 'plasma-vmc-sim-'))
after(() => rmSync(directory, { recursive: true, force: true }))

const SPEC = { image: 'linux', cpus: 1, memoryMiB: 16, disk: 'local' } as const
const WEB = 'acme/shop/web'

function scenario(name: string, workload: (context: ClientContext) => Promise<void>): void {
  const options = { nodes: 1, clients: 1, faults: [], seed: 1, shrinkMs: 0, directory }
  const actors = [vm, vmConsole, scheduler, host]
  test(name, async () => void (await simulate({ ...options, actors, workload })))
}

/** Reports the hosts as registered. Each has less memory than the one before. */
function observe({ cluster }: ClientContext, names: string[], validMs = 60_000) {
  const hosts = names.map((name, index) => {
    return { name, capacity: { cpus: 1000, memoryMiB: 9000 - index }, sharedDisks: false }
  })
  return cluster.actor(scheduler, SCHEDULER_KEY).observe({ revision: 1, hosts, validMs })
}

/** Returns a function that reports as the host's agent, once earlier messages have arrived. */
async function attach({ cluster, sleep }: ClientContext, name: string) {
  const session = (await cluster.actor(host, name).attach({ machine: '0'.repeat(32) }))!
  const empty = { session, known: [], started: [], ended: [], output: { batch: 0, chunks: [] } }
  return async (report: Partial<Report> = {}): Promise<Orders> => {
    await sleep(500)
    return (await cluster.actor(host, name).sync({ ...empty, ...report }))!
  }
}

scenario('every part of a name is checked', async ({ cluster }) => {
  await cluster.actor(vm, WEB).create(SPEC)
  for (const key of ['\x1b[2J/shop/web', `acme/${'x'.repeat(64)}/web`, 'acme/shop/-web']) {
    await assert.rejects(cluster.actor(vm, key).create(SPEC), /invalid name/)
  }
})

scenario('a VM that fails on one host is retried on another', async (context) => {
  const [broken, working] = [await attach(context, 'h1'), await attach(context, 'h2')]
  await observe(context, ['h1', 'h2'])
  await context.cluster.actor(vm, WEB).create(SPEC)
  const { runId } = (await broken()).runs[0]!
  await broken({ ended: [{ runId, error: 'no image', hasDisk: false }] })
  await context.sleep(1500)
  assert.equal((await working()).runs.length, 1)
})

scenario('after all hosts were cut off, none counts as long down', async (context) => {
  const sync = await attach(context, 'h1')
  await observe(context, ['h1', 'h2'], 2000)
  await context.cluster.actor(vm, WEB).create(SPEC)
  await sync()
  await context.sleep(10_000)
  assert.deepEqual(await observe(context, ['h2']), [{ name: 'h1', downMs: 0 }])
  await context.sleep(3000)
  assert.ok((await observe(context, ['h2']))[0]!.downMs > 2000)
})

scenario('a host that restarts creates only ephemeral disks again', async (context) => {
  const sync = await attach(context, 'h1')
  await observe(context, ['h1'])
  await context.cluster.actor(vm, WEB).create(SPEC)
  await context.cluster.actor(vm, `${WEB}2`).create({ ...SPEC, disk: 'ephemeral' })
  await sync({ started: (await sync()).runs.map(({ runId }) => runId) })
  const { assignments } = await (await attach(context, 'h1'))()
  const images = Object.fromEntries(assignments.map(({ disk, image }) => [disk.kind, image]))
  assert.deepEqual(images, { local: null, ephemeral: 'linux' })
})

scenario('a tenant who fills a host and floods it does not affect another', async (context) => {
  const { cluster, sleep } = context
  const long = (text: string) => text.padStart(63, 'x')
  const sync = await attach(context, long('h'))
  await observe(context, [long('h')])
  const hostile = Array.from({ length: MAX_RUNS_PER_HOST - 1 }, (_, index) =>
    ['org', 'project', `${index}`].map(long).join('/'),
  )
  const create = (key: string) => cluster.actor(vm, key).create({ ...SPEC, image: long('i') })
  await Promise.all([WEB, ...hostile].map(create))
  await sleep(2000)
  const known = (await sync()).runs.map(({ runId }) => runId)
  assert.equal(known.length, MAX_RUNS_PER_HOST)
  const chunks = known.map((runId) => ({ runId, data: Buffer.alloc(128).toString('base64') }))
  await sync({ known, started: known, output: { batch: 1, chunks } })
  await sleep(2000)

  const flood = async (keys: string[]) => {
    await Promise.all(keys.map((key) => cluster.actor(vm, key).type('A'.repeat(1024))))
    await sleep(1000)
  }
  await flood(hostile.slice(0, 40))
  await cluster.actor(vm, WEB).type('eA==')
  await flood(hostile.slice(40, 80))
  assert.ok((await sync()).input.some(({ data }) => data === 'eA=='))
  assert.deepEqual((await cluster.inspect(host, long('h')))?.failures, [])
})

scenario('the console has the last output of a guest that crashed', async (context) => {
  const { cluster, sleep } = context
  const datacenter = new Datacenter()
  const agent = new AgentProcess('h1', context, datacenter, {
    isFaulty: () => false,
    canRenew: () => true,
    fence() {},
  })
  await sleep(500)
  await cluster.actor(vm, WEB).create(SPEC)
  while (datacenter.guests.size === 0) await sleep(500)
  const guest = datacenter.guestsOf(WEB)[0]!
  guest.output += `${'.'.repeat(20_000)}Kernel panic`
  datacenter.end(guest, 'it panicked')
  await sleep(4000)
  agent.isDead = true
  const { tail } = (await cluster.inspect(vmConsole, WEB))!.state
  assert.ok(Buffer.from(tail, 'base64').includes('Kernel panic'))
})
