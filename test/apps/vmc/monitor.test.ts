import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as tick } from 'node:timers/promises'
import type { Environment } from '../../../apps/vmc/agent/environment.ts'
import { monitorHosts } from '../../../apps/vmc/agent/monitor.ts'

/** Returns the steps of one round of the monitor, in which h2 is down. */
async function stepsOfFence(powerOff: () => Promise<void>): Promise<string[]> {
  const steps: string[] = []
  const stop = new AbortController()
  const calls = {
    observe: async () => [{ name: 'h2', downMs: 1000 }],
    async beginFence() {
      await Promise.resolve()
      steps.push('begun')
      return ['run']
    },
    confirmFence: async () => steps.push('confirmed'),
  }
  await monitorHosts({
    name: 'h1',
    leaseMs: 1000,
    actors: { actor: () => calls },
    registry: { renew: async () => ({ revision: 1, hosts: [] }) },
    fencing: {
      afterMs: 1000,
      powerOff() {
        steps.push('power off')
        return powerOff()
      },
    },
    log: { info() {}, warn() {} },
    signal: stop.signal,
    sleep: () => tick().then(() => stop.abort()),
  } as unknown as Environment)
  return steps
}

test('a host is powered off after its runs are revoked, and before they end', async () => {
  assert.deepEqual(await stepsOfFence(async () => {}), ['begun', 'power off', 'confirmed'])
})

test('no run ends if the fence command fails', async () => {
  const steps = await stepsOfFence(() => Promise.reject(new Error('no response')))
  assert.deepEqual(steps, ['begun', 'power off'])
})
