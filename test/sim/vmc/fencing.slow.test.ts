/** Cases of fencing that the random simulation rarely reaches. The workload plays the agents. */

// @covers apps/vmc

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ClientContext, simulate } from 'plasma-cluster/sim'
import { SCHEDULER_KEY, type Spec } from '../../../apps/vmc/actors/protocol.ts'
import { host, scheduler, vm, vmConsole } from '../../../apps/vmc/actors.ts'

const KEY = 'acme/shop/web'
/** Without faults, every message arrives within this time. */
const DELIVERY_MS = 2000
const NOTHING = { known: [], started: [], ended: [], output: { batch: 0, chunks: [] } }

/** Assigns a VM to h1, whose agent gets the order and falls silent. Then h2 is the only host. */
async function afterHostIsLost(disk: Spec['disk'], run: (context: ClientContext) => Promise<void>) {
  async function workload(context: ClientContext): Promise<void> {
    const { cluster, sleep } = context
    const register = async (name: string, revision: number) => {
      await cluster.actor(host, name).attach({ machine: '0'.repeat(32) })
      const hosts = [{ name, capacity: { cpus: 1, memoryMiB: 64 }, sharedDisks: true }]
      await cluster.actor(scheduler, SCHEDULER_KEY).observe({ revision, hosts, validMs: 60_000 })
      await sleep(DELIVERY_MS)
    }
    await register('h1', 1)
    await cluster.actor(vm, KEY).create({ image: 'linux', cpus: 1, memoryMiB: 64, disk })
    await sleep(DELIVERY_MS)
    assert.deepEqual(await takeTasks(context, 'h1'), ['boot'])
    await register('h2', 2)
    await run(context)
  }
  await simulate({ actors: [vm, vmConsole, scheduler, host], clients: 1, seed: 1, workload })
}

async function takeTasks({ cluster }: ClientContext, name: string) {
  const orders = await cluster.actor(host, name).sync({ session: 1, ...NOTHING })
  return orders?.assignments.map(({ task }) => task)
}

async function fence({ cluster, sleep }: ClientContext): Promise<void> {
  const runIds = (await cluster.actor(host, 'h1').beginFence({ all: false })) ?? []
  await cluster.actor(host, 'h1').confirmFence({ runIds })
  await sleep(DELIVERY_MS)
}

test('a shared disk is erased although its host never reported it', () =>
  afterHostIsLost('shared', async (context) => {
    await context.cluster.actor(vm, KEY).delete()
    await fence(context)
    assert.deepEqual(await takeTasks(context, 'h2'), ['erase'])
  }))

test('a VM does not leave a host that may have created its local disk', () =>
  afterHostIsLost('local', async (context) => {
    await fence(context)
    assert.deepEqual(await takeTasks(context, 'h2'), [])
  }))
