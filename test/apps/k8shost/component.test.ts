import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { backoffMs, Component } from '../../../apps/k8shost/server/component.ts'
import { NOOP_LOG } from '../../../src/base/ports.ts'
import { until } from '../../support/cluster.ts'

function run(t: TestContext, script: string) {
  const directory = mkdtempSync(join(tmpdir(), 'component-'))
  const delays: number[] = []
  const warn = (fields: object) => void delays.push((fields as { delayMs: number }).delayMs)
  const log = { ...NOOP_LOG, warn }
  const args = ['-c', script]
  const component = new Component({ name: 'c', program: '/bin/sh', args, directory, log })
  t.after(async () => {
    await component.stop()
    rmSync(directory, { recursive: true })
  })
  const crashes = (count: number) =>
    until(
      60_000,
      () => `the delays are ${delays}`,
      () => delays.length >= count,
    )
  return { component, directory, delays, crashes }
}

test('the backoff doubles up to a minute', () => {
  assert.deepEqual([1, 2, 3, 7, 5000].map(backoffMs), [1000, 2000, 4000, 60_000, 60_000])
})

test('a process that fails is restarted with backoff, and its last line is the error', async (t) => {
  const { component, delays, crashes } = run(t, 'echo first; echo "no port$HOME"; exit 3')
  await crashes(2)
  assert.deepEqual(delays.slice(0, 2), [1000, 2000])
  assert.equal(component.error, 'c exited with 3: no port')
})

test('a process that cannot be started is tried again', async (t) => {
  const { component, directory, crashes } = run(t, 'exit 3')
  await crashes(1)
  // `spawn` throws for this error, as for a lack of memory.
  rmSync(directory, { recursive: true })
  writeFileSync(directory, '')
  await until(
    60_000,
    () => component.error,
    () => /could not be started: .*ENOTDIR/.test(component.error),
  )
})

test('the log is bounded', async (t) => {
  const { directory, crashes } = run(t, 'head -c 13000000 /dev/zero')
  await crashes(1)
  const sizes = readdirSync(directory).map((name) => statSync(join(directory, name)).size)
  assert.ok(sizes.length <= 2 && Math.max(...sizes) < 4_400_000, `${sizes}`)
})
