/** `plasma sim soak`: a long real run that loads all services, and samples the nodes' resources. */

import { appendFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { retryFor } from '../../../src/cli/smoke/check.ts'
import { connect } from '../../../src/client/connect.ts'
import { ActorError } from '../../../src/durable/client/error.ts'
import { type Issuer, startIssuer } from '../../../src/local/issuer.ts'
import { makeDirectory } from '../../../src/node/os/directories.ts'
import type { Output } from '../../commands/output.ts'
import { EXIT } from '../../engine/report.ts'
import { History } from '../history.ts'
import { runReal } from '../run.ts'
import type { Playing } from '../store-suite.ts'
import { storeSuite } from '../store-suite.ts'
import { SERVE_TIMEOUT_MS } from '../suite.ts'
import { Workload } from '../workload.ts'
import { deployActors, writeProject } from './actors.ts'
import { bulk } from './bulk.ts'
import { backUp, crashActors, expireLease, killActors } from './chores.ts'
import { hotKeys } from './hot-keys.ts'
import { Journal } from './journals.ts'
import { stalledServices } from './lasting-faults.ts'
import { formatLevel } from './level.ts'
import { DEADLINE_MS, items, jobs, type Load, orders, room } from './loads.ts'
import { Reloads } from './reloads.ts'
import { awaitEmpty } from './remains.ts'
import { Samples } from './samples.ts'
import { CHAINFIRE_WORKLOAD, FLARE_WORKLOAD, soakSchedule } from './schedule.ts'
import { attackers, honestUser, type Ports } from './users.ts'
import { Workers } from './workers.ts'

const SAMPLES = 240
const MIN_SAMPLE_US = 2_000_000
/**
 * The interval of each chore. It does not divide the length of a round, so that the chores meet
 * every kind of fault.
 */
const CHORE_US = 83_000_000
const JOURNAL_US = 500_000
const JOBS = 8
/**
 * The only node that links over UDP. So `LASTING_NODE`, on which leaks show, has links of both
 * transports.
 */
const NODE_WITHOUT_TCP = 'n2'
/**
 * Stored replies and their old versions accumulate for 30 minutes, which must end within the middle
 * third.
 */
const JUDGED_US = 3_600_000_000

/**
 * Returns a retention time that is short enough for finished work to be collected many times within
 * a run.
 */
const retentionSecondsOf = (durationUs: number): number =>
  Math.ceil(Math.min(120, Math.max(3, durationUs / 30e6)))

/**
 * The simulator's workload changes a region or drops a namespace every few seconds. A long run does
 * that less often, to leave more processor time to the other loads.
 */
const pauseFactorOf = (durationUs: number): number => Math.min(6, Math.ceil(durationUs / 600e6))

/** `for` is in microseconds. Returns the exit code. */
export async function runSoak(
  { for: durationUs, seed, out }: { for: number; seed: number; out: string },
  output: Output,
): Promise<number> {
  if (typeof WebSocket === 'undefined') {
    output.message('a soak test opens WebSockets, so run it with Node.js 22 or later')
    return EXIT.harness
  }
  const schedule = soakSchedule(seed, durationUs)
  const log = join(out, 'soak-nodes.log')
  makeDirectory(out)
  rmSync(log, { force: true })
  output.message(`${schedule.name}: drawing ${join(out, 'soak.svg')}`)
  const issuer = await startIssuer()
  const urls = new Map<string, string>()
  const reloads = new Reloads()
  const site = { out, issuer, reloads, ports: () => [...urls.values()] }
  const suite = storeSuite(schedule, {
    setsOf: (node) => [
      `links.tcp=${node !== NODE_WITHOUT_TCP}`,
      `debug.retentionSeconds=${retentionSecondsOf(durationUs)}`,
      'users.port=0',
      ...issuer.sets,
    ],
    chainfire: CHAINFIRE_WORKLOAD,
    flare: {
      spec: FLARE_WORKLOAD,
      keepVersionsMs: 1000 * retentionSecondsOf(durationUs),
      pauseFactor: pauseFactorOf(durationUs),
    },
    onLine(node, line) {
      reloads.onLine(node, line)
      appendFileSync(log, `${node} ${line}\n`)
      if (line.includes('"msg":"ready"')) urls.set(node, `http://${JSON.parse(line).users}`)
    },
    setUp(cluster) {
      writeProject(cluster.local.directory)
      return deployActors(cluster.node('n1').client, cluster.local.directory, 0)
    },
    play: (playing) => play(playing, durationUs, site, output),
  })
  const report = await runReal(schedule, suite, output).finally(issuer.close)
  const code = EXIT[report.verdict]
  output.result(report)
  if (code === EXIT.pass) rmSync(log)
  else output.message(`the nodes' logs are in ${log}`)
  return code
}

interface Site {
  /** The directory of the picture. */
  readonly out: string
  readonly issuer: Issuer
  readonly ports: Ports
  readonly reloads: Reloads
}

/** The schedule's own clients use FlareDB. This adds the rest. */
async function play(playing: Playing, durationUs: number, site: Site, output: Output) {
  const { out, issuer, ports, reloads } = site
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
  const patient = connect({ endpoints, timeoutMs: DEADLINE_MS })
  const loads = [
    ...Array.from({ length: JOBS }, (_, i) => jobs(patient, `job-${i}`)),
    ...['a', 'b'].map((key) => room(endpoints, key)),
    items(patient),
    hotKeys(endpoints),
    bulk(endpoints, durationUs),
    ...['a', 'b'].map((name) => orders(patient, name)),
    attackers(ports, issuer),
    honestUser(ports, issuer),
  ]
  const workers = new Workers(directory, endpoints)
  // A new actor process hides a leak, so the lasting node gets one only in the first part of each
  // third.
  const isEarly = (): boolean => clock.nowUs % (durationUs / 3) < durationUs / 9
  let releases = 0
  const earlyChores = {
    deploy: () => deployActors(client, directory, ++releases),
    'crash-actors': () => crashActors(patient),
  }
  const chores = {
    ...earlyChores,
    backup: () => backUp(client, directory, history),
    'lease-expiry': () => expireLease(client),
    reload: () => reloads.reload(cluster),
    'kill-worker': () => workers.replace(),
    ...(process.platform === 'linux' && {
      'kill-actors': () => killActors(cluster),
    }),
  }
  const fail = (invariant: string, message: string): void => {
    history.violations.push({ invariant, message, atUs: clock.nowUs })
    output.message(`${invariant}: ${message}`)
  }
  /** Keeps a fixed rate, and skips the turns that a slow action has missed. */
  const every = async (us: number, action: () => unknown, phase = 0): Promise<void> => {
    for (let turn = phase; ; turn += Math.max(1, Math.ceil(clock.nowUs / us - turn))) {
      await clock.wait(turn * us - clock.nowUs)
      if (!goesOn()) return
      await action()
    }
  }
  const drive = async (load: Load, i: number): Promise<void> => {
    try {
      await every(load.periodUs, load.step, i / JOBS)
      await load.finish()
    } catch (error) {
      fail(error instanceof ActorError ? 'liveness' : load.invariant, (error as Error).message)
    } finally {
      load.close?.()
    }
  }
  await Promise.all([
    registers.run(goesOn),
    ...journals.map((journal) => every(JOURNAL_US, () => journal.add())),
    ...loads.map(drive),
    ...Object.entries(chores).map(([kind, chore], i, { length }) =>
      every(
        CHORE_US,
        () => (isEarly() || !(kind in earlyChores)) && injector.perform(kind, chore),
        // A short run begins its chores sooner. Repeating them sooner would kill processes before
        // they have started.
        ((i + 1) / length) * Math.min(1, durationUs / 3 / CHORE_US),
      ),
    ),
    every(Math.max(MIN_SAMPLE_US, durationUs / SAMPLES), () => {
      samples.take(clock.nowUs, cluster, services)
      samples.save(out, schedule.name)
    }),
  ])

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
  // A drop or a change of mode disturbs a backup too.
  await playing.loadsFinished
  for (const [kind, chore] of Object.entries(chores))
    if (!injector.faults.has(kind)) await injector.perform(kind, chore)
  workers.close()
  output.message('deleting all actors, and waiting until their remains are collected')
  await awaitEmpty(patient, 1000 * retentionSecondsOf(durationUs)).catch(({ message }: Error) =>
    fail('actors.remains', message),
  )
  client.close()
  patient.close()
  const steps = schedule.timeline.map(({ fault }) => fault.kind)
  for (const kind of new Set([...steps, ...Object.keys(chores)]))
    if (!injector.faults.has(kind)) fail('expect.step', `no ${kind} took effect`)
  for (const [name, calls] of Object.entries(services))
    if (!calls.some(({ ok, write }) => ok && write)) fail('liveness', `${name} accepted no write`)
  for (const message of stalledServices(injector.lasted, services)) fail('liveness', message)
  const levels = samples.levels(durationUs >= JUDGED_US)
  for (const level of levels.filter(({ verdict }) => verdict === 'grows'))
    fail('expect.level', `${level.resource}, ${level.of}: ${formatLevel(level)}`)
  return { histories: [chainfire, actors], levels }
}
