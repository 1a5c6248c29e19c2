/**
 * Upgrades five voters in three zones and a learner from the previous release, rolls them back,
 * upgrades them again and finalizes. Work of every kind is in flight during each of these changes.
 * In the full tier, the cluster has 2 GB of data.
 */

// @covers upgrades src/core/membership/replication.ts src/durable/actors/{index,for-workflows}.ts

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { it, type TestContext } from 'node:test'
import { connect as connectFlare } from '../../src/client/flaredb/index.ts'
import { buildRelease, projectOf, unlessInHistory } from '../releases/build.ts'
import { type Finish, holdAttempt, queueTimes, startJob } from '../releases/lasting-work.ts'
import { Load } from '../releases/load.ts'
import { MergingLoad } from '../releases/merging-load.ts'
import { OWN_VERSION, PREVIOUS, type Release } from '../releases/releases.ts'
import { RunsInFlight } from '../releases/runs-in-flight.ts'
import { actorFile, settles } from '../releases/services.ts'
import { checkBatches, writeBatch } from '../support/bulk-rows.ts'
import { TestCluster } from '../support/cluster.ts'
import { collect } from '../support/collect.ts'
import { awaitCredential, createFirstAdministrator } from '../support/iam-cluster.ts'
import { PLASMA } from '../support/program.ts'
import { IS_FULL_TIER } from '../support/tier.ts'

const VOTERS = ['n1', 'n2', 'n3', 'n4', 'n5']
const LEARNER = VOTERS.length
/**
 * The learner has a zone to itself, so a release that took it for a store would put replicas on it.
 */
const ZONES = ['a', 'a', 'b', 'b', 'c', 'd']
const BULK = 'bulk'
/** A batch has 250 rows of 1 kB. */
const FIRST_BATCHES = IS_FULL_TIER ? 8000 : 20
const BATCHES_PER_RESTART = IS_FULL_TIER ? 20 : 1

for (const previous of PREVIOUS) {
  const name = `five voters and a learner upgrade from ${previous.release} without losing or repeating work`
  it(name, { skip: unlessInHistory(previous) }, (t) => upgradeFrom(t, previous))
}

async function upgradeFrom(t: TestContext, previous: Release): Promise<void> {
  const { program: old, libraries } = await buildRelease(previous)
  const cluster = await startCluster(t, old)
  await cluster.run(['deploy', join(projectOf(old, cluster.directory), 'backlogs.ts')], old)
  const target = { endpoints: cluster.endpoints, token: cluster.token }
  // 0.5.0 can lose a batch that has a session if its regions have just merged. So the batches have
  // sessions only while no node runs that release.
  const flare = connectFlare({ ...target, sessions: false })
  const withSessions = connectFlare(target)
  const merging = new MergingLoad(flare)
  t.after(() => {
    merging.stop()
    for (const each of [flare, withSessions]) each.close()
  })
  let batches = 0
  async function loadRows(count: number): Promise<void> {
    const end = batches + count
    async function work(): Promise<void> {
      while (batches < end) await writeBatch(flare.namespace(BULK), batches++)
    }
    await Promise.all([work(), work()])
  }
  await flare.admin.createNamespace(BULK)
  await loadRows(FIRST_BATCHES)
  await merging.start()

  let isWriting = true
  const load = new Load(cluster, 'old', libraries, () => (isWriting ? 'the upgrade' : undefined))
  const { client, errands } = load.connected
  const workers = new AbortController()
  t.after(() => {
    isWriting = false
    workers.abort()
    load.connected.close()
  })

  let rounds = 0
  async function beginWork(): Promise<Finish> {
    const round = ++rounds
    const key = `round-${round}`
    for (const service of errands) await service.write(round)
    const finishes = await Promise.all([
      startJob(client, key),
      queueTimes(client, key),
      holdAttempt(client, key, { cluster, worker: libraries.worker, signal: workers.signal }),
    ])
    return async () => {
      await Promise.all([
        ...finishes.map((finish) => finish()),
        ...errands.map(({ check }) => check(round)),
      ])
    }
  }

  /**
   * Restarts each node with the program. The Chainfire leader is killed, and the others are
   * stopped.
   */
  async function install(program: string): Promise<void> {
    const leader = await cluster.leader()
    merging.writer = flare
    await merging.progress()
    cluster.program = program
    for (const i of ZONES.keys()) {
      const restart = async (): Promise<void> => {
        await cluster.child(i).stop(i === leader ? 'SIGKILL' : 'SIGTERM')
        await startNode(cluster, i)
      }
      await Promise.all([restart(), loadRows(BATCHES_PER_RESTART)])
      await cluster.waitForLinks()
      await cluster.waitForCatchUp()
    }
    if (program === PLASMA) merging.writer = withSessions
    await Promise.all([load.progress(), merging.progress()])
  }

  /** Returns the different sets of stores on which regions have their voting replicas. */
  async function placements(): Promise<string[]> {
    const stores = (await collect(flare.admin.regions())).map(({ peers }) =>
      peers.flatMap(({ store, learner }) => (learner ? [] : store)).sort(),
    )
    return [...new Set(stores.map((each) => each.join()))]
  }
  const checkPlacement = () => settles('the stores of the regions', placements, [VOTERS.join()])

  // This work lasts through all changes.
  const runs = new RunsInFlight(cluster.directory, 'lasting')
  await runs.start(client)
  const finishLasting = await beginWork()
  await checkPlacement()

  // In each round, one release begins the work and the other finishes it.
  for (const program of [PLASMA, old, PLASMA]) {
    const finish = await beginWork()
    await install(program)
    await finish()
    await checkPlacement()
  }

  const finishLast = await beginWork()
  assert.equal(JSON.parse(await cluster.run(['upgrade', 'finalize'])).clusterVersion, OWN_VERSION)
  // A voter dies just after the finalization.
  await cluster.kill(1)
  await Promise.all([startNode(cluster, 1), loadRows(10 * BATCHES_PER_RESTART)])
  await merging.progress()
  await cluster.waitForCatchUp()
  await cluster.run(['deploy', actorFile('backlogs'), '--check', 'all'])
  await checkPlacement()

  // With five replicas, the work can end although a whole zone is down.
  await Promise.all([2, 3].map((i) => cluster.kill(i)))
  await load.progress()
  isWriting = false
  await Promise.all([finishLast(), finishLasting(), runs.finish(client)])
  await runs.check(client)
  await load.check()
  t.diagnostic(await merging.check())
  await checkBatches(flare.namespace(BULK), batches)
}

const startNode = (cluster: TestCluster, i: number) =>
  cluster.startNode(i, '--set', `flare.labels=[zone=${ZONES[i]}]`)

async function startCluster(t: TestContext, program: string): Promise<TestCluster> {
  const sets = ['access=iam', 'shards=0', 'userThreads=1']
  const cluster = await TestCluster.create({ nodes: VOTERS.length, stores: 1, program, sets })
  t.after(() => cluster.stop())
  await Promise.all(VOTERS.map((_, i) => startNode(cluster, i)))
  await createFirstAdministrator({ cluster, credential: await awaitCredential(cluster) })
  await cluster.admit(LEARNER, { role: 'learner' })
  await startNode(cluster, LEARNER)
  return cluster
}
