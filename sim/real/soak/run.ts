/** `plasma sim soak`: a long real run that loads all services, and samples the nodes' resources. */

import { appendFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { retryFor } from '../../../src/cli/smoke/check.ts'
import { connect } from '../../../src/client/connect.ts'
import { makeDirectory } from '../../../src/node/os/directories.ts'
import type { Output } from '../../commands/output.ts'
import { EXIT } from '../../engine/report.ts'
import { History } from '../history.ts'
import { type Playing, runReal, SERVE_TIMEOUT_MS } from '../run.ts'
import { Workload } from '../workload.ts'
import { backUp, compact, expireLease } from './chores.ts'
import { deployJournals, Journal } from './journals.ts'
import { Samples } from './samples.ts'
import { soakSchedule } from './schedule.ts'

const SAMPLES = 240
const MIN_SAMPLE_US = 2_000_000
/** No divisor of a round, so that the chores meet every kind of fault. */
const CHORE_US = 47_000_000

/** `for` is in microseconds. Returns the exit code. */
export async function runSoak(
  { for: durationUs, seed, out }: { for: number; seed: number; out: string },
  output: Output,
): Promise<number> {
  const schedule = soakSchedule(seed, durationUs)
  const log = join(out, 'soak-nodes.log')
  makeDirectory(out)
  rmSync(log, { force: true })
  output.message(`${schedule.name}: drawing ${join(out, 'soak.svg')}`)
  const code = await runReal(schedule, output, {
    onLine: (node, line) => appendFileSync(log, `${node} ${line}\n`),
    setUp: (cluster) => deployJournals(cluster.node('n1').client, cluster.local.directory, 0),
    play: (playing) => play(playing, durationUs, out),
  })
  if (code === EXIT.pass) rmSync(log)
  else output.message(`the nodes' logs are in ${log}`)
  return code
}

/** The schedule's own clients use FlareDB. This adds the rest. */
async function play(playing: Playing, durationUs: number, out: string) {
  const { schedule, cluster, clock, history, injector, goesOn } = playing
  const { directory } = cluster.local
  const endpoints = cluster.members.map(({ local }) => local.endpoint)
  const client = connect({ endpoints })
  const [chainfire, actors] = [new History(clock), new History(clock)]
  const withoutFlare = { ...schedule, cluster: { ...schedule.cluster, flare: undefined } }
  const registers = new Workload(withoutFlare, cluster, clock, chainfire)
  const journals = ['a', 'b'].map((key) => new Journal(endpoints, actors, key))
  const services = { Chainfire: chainfire.calls, FlareDB: history.calls, actors: actors.calls }
  const samples = new Samples()
  let releases = 0
  const chores = {
    compact: () => compact(client),
    backup: () => backUp(client, directory, history),
    deploy: () => deployJournals(client, directory, ++releases),
    'lease-expiry': () => expireLease(client),
  }
  const every = async (us: number, action: () => unknown): Promise<void> => {
    for (await clock.wait(us); goesOn(); await clock.wait(us)) await action()
  }
  await Promise.all([
    registers.run(goesOn),
    ...journals.map((journal) => every(schedule.workload.thinkTimeUs, () => journal.add())),
    ...Object.entries(chores).map(([kind, chore]) =>
      every(Math.min(CHORE_US, durationUs / 4), () => injector.perform(kind, chore)),
    ),
    every(Math.max(MIN_SAMPLE_US, durationUs / SAMPLES), () => {
      samples.take(clock.nowUs, cluster, services)
      samples.save(out, schedule.name)
    }),
  ])

  const fail = (invariant: string, message: string) =>
    history.violations.push({ invariant, message })
  await playing.checkRecovery(registers)
  for (const journal of journals) {
    await retryFor(SERVE_TIMEOUT_MS, async () => {
      if (!(await journal.add())) throw new Error('an actor did not serve after the faults ended')
    }).catch(({ message }: Error) => fail('liveness', message))
    // The last messages may still be on their way.
    await retryFor(SERVE_TIMEOUT_MS, () => journal.compareWithCopy()).catch(({ message }: Error) =>
      fail('actors.messages', message),
    )
    journal.close()
  }
  // In a short run, every attempt of a chore may have met a fault. Without one, it must work.
  for (const [kind, chore] of Object.entries(chores))
    if (!injector.faults.has(kind)) await injector.perform(kind, chore)
  client.close()
  const steps = schedule.timeline.map(({ fault }) => fault.kind)
  for (const kind of new Set([...steps, ...Object.keys(chores)]))
    if (!injector.faults.has(kind)) fail('expect.step', `no ${kind} took effect`)
  for (const [name, calls] of Object.entries(services))
    if (!calls.some(({ ok, write }) => ok && write)) fail('liveness', `${name} accepted no write`)
  return { histories: [chainfire, actors], levels: samples.levels() }
}
