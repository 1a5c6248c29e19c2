/** Two builds in one cluster: an upgrade, a rollback, an upgrade and its finalization, all under load. */

import assert from 'node:assert/strict'
import { globSync, mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { UpgradeStatus } from '../../src/client/membership/members.ts'
import { buildNext, NEXT } from '../releases/next.ts'
import { ACTOR_FILE, connectServices, type Service } from '../releases/services.ts'
import { until } from '../support/cluster.ts'
import { createFirstAdministrator, startIamCluster } from '../support/iam-cluster.ts'
import { PLASMA } from '../support/program.ts'

const THINK_MS = 200
/** An election takes up to 2 s, and as long again if the vote is split. The rest is for the clients' retries. */
const MAX_OUTAGE_MS = 5000

class Writer {
  readonly acknowledged: number[] = []
  readonly service: Service
  outage = { ms: 0, phase: '' }
  lastError: unknown

  constructor(service: Service) {
    this.service = service
  }

  /** Runs until `phase` returns undefined. */
  async run(phase: () => string | undefined): Promise<void> {
    for (let n = 1, sinceMs = performance.now(); phase() !== undefined; n++) {
      try {
        await this.service.write(n)
        this.acknowledged.push(n)
        const ms = Math.round(performance.now() - sinceMs)
        if (ms > this.outage.ms) this.outage = { ms, phase: phase() ?? '' }
        sinceMs = performance.now() + THINK_MS
      } catch (error) {
        this.lastError = error
      }
      await sleep(THINK_MS)
    }
  }

  progress(): Promise<void> {
    const goal = this.acknowledged.length + 5
    const describe = () => `${this.service.name} takes no writes: ${this.lastError}`
    return until(60_000, describe, () => this.acknowledged.length >= goal)
  }
}

const filesIn = (data: string) =>
  globSync(join(data, '**')).map((path) => [path, statSync(path).mtimeMs])

it('upgrades, rolls back, upgrades and finalizes under load', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'plasma-next-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const next = await buildNext(directory)
  const iam = await startIamCluster({ sets: ['shards=0'] })
  const { cluster } = iam
  t.after(() => cluster.stop())
  await createFirstAdministrator(iam)
  await cluster.run(['deploy', ACTOR_FILE])

  const clients = [connectServices(cluster, 'old'), connectServices(cluster, 'new', next.libraries)]
  const writers = clients.flatMap(({ services }) => services.map((each) => new Writer(each)))
  let phase: string | undefined = 'the start'
  const load = Promise.all(writers.map((writer) => writer.run(() => phase)))
  t.after(() => {
    phase = undefined
    for (const { close } of clients) close()
  })
  const progress = () => Promise.all(writers.map((writer) => writer.progress()))

  async function install(program: string, i: number, signal: NodeJS.Signals = 'SIGTERM') {
    phase = `${signal} of n${i + 1}`
    await cluster.child(i).stop(signal)
    cluster.program = program
    // One node has a worker, from which the version must reach the main thread.
    await cluster.startNode(i, '--set', `shards=${i === 2 ? 1 : 0}`)
    await cluster.waitForLinks()
    await cluster.waitForCatchUp()
    await progress()
  }
  const upgrade = async (command: string): Promise<UpgradeStatus> =>
    JSON.parse(await cluster.run(['upgrade', command]))
  const backUp = (name: string) => cluster.run(['backup', join(directory, name)])
  const hasVisit = (i: number): boolean => cluster.child(i).output.includes('found a visit')

  await install(next.program, 0)
  const { members } = await upgrade('status')
  assert.deepEqual(
    members.map(({ versions }) => versions?.release === NEXT.release),
    [true, false, false],
  )
  await assert.rejects(upgrade('finalize'), /n2, n3 cannot run cluster version/)
  for (const i of [1, 2]) await install(next.program, i)
  await backUp('before')

  const leader = await cluster.leader()
  for (const i of [0, 1, 2])
    await install(PLASMA, (leader + i) % 3, i === 0 ? 'SIGKILL' : 'SIGTERM')

  for (const i of [0, 1]) await install(next.program, i)
  phase = 'SIGTERM of n3'
  await cluster.child(2).stop()
  await progress()
  await assert.rejects(upgrade('finalize'), /n3 did not report a version/)
  await install(next.program, 2)
  assert.deepEqual([0, 1, 2].filter(hasVisit), [])
  assert.equal((await upgrade('status')).clusterVersion, NEXT.version - 1)
  phase = 'the finalization'
  for (const _ of [1, 2]) assert.equal((await upgrade('finalize')).clusterVersion, NEXT.version)
  await progress()
  // The command is the old one, and verifies what it receives.
  await assert.rejects(backUp('after'), /install a newer release/)

  phase = 'SIGKILL of n2'
  await cluster.kill(1)
  const files = filesIn(cluster.node(1).data)
  cluster.program = PLASMA
  for (const flags of [[], ['--rejoin']]) {
    assert.equal((await cluster.launch(1, ...flags).exit).code, 1)
    assert.match(cluster.child(1).output, /has cluster version \d+, .* install a newer release/)
  }
  assert.deepEqual(filesIn(cluster.node(1).data), files)
  await install(next.program, 1, 'SIGKILL')
  assert.ok(hasVisit(1))

  phase = undefined
  await load
  for (const { service, acknowledged, outage } of writers) {
    for (const n of acknowledged) await service.check(n)
    t.diagnostic(`${service.name}: ${acknowledged.length} writes, ${JSON.stringify(outage)}`)
  }
  assert.deepEqual(
    writers.map(({ outage }) => outage).filter(({ ms }) => ms > MAX_OUTAGE_MS),
    [],
  )
  await assert.rejects(cluster.join(), /incompatible version/)
  for (const i of [1, 2]) await cluster.kill(i)
  await assert.rejects(upgrade('finalize'), /leader|majority/)
})
