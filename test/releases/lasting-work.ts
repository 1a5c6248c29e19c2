/**
 * Begins work with the actors of `backlogs.ts`, so that a test can change the nodes' release while
 * that work goes on.
 */

import assert from 'node:assert/strict'
import { pino } from 'pino'
import type { PlasmaClient } from '../../src/client/index.ts'
import { type TestCluster, until } from '../support/cluster.ts'
import { PROGRESS_TIMEOUT_MS } from '../support/tier.ts'
import { ledger } from './actors.ts'
import { haul, tally, ticks, voyage } from './backlogs.ts'
import { type Libraries, settles } from './services.ts'
import { helper } from './stages.ts'

/** Lets the work end, and rejects if any of it was lost or applied twice. */
export type Finish = () => Promise<void>

const TICK_MS = 3000
const JOB_RUNS = 12
const JOB_SECONDS = 24

/** Starts a schedule whose first run does not end, so that all later times are queued. */
export async function queueTimes(client: PlasmaClient, key: string): Promise<Finish> {
  const schedule = client.actor(ticks, key)
  await client.workflow(helper, key).start(null)
  await schedule.set({ everyMs: TICK_MS })
  await settles(`the runs of ${key}`, async () => (await schedule.status()).running.length, 1)
  const [first = ''] = (await schedule.status()).running
  const firstMs = Date.parse(first.slice(`${key}@`.length))
  return async () => {
    const lastMs = Date.now()
    assert.ok(lastMs > firstMs + 2 * TICK_MS, 'several times are queued')
    await client.workflow(helper, key).go(null)
    for (let atMs = firstMs; atMs <= lastMs; atMs += TICK_MS)
      await settles(
        `the runs of ${key} at ${atMs}`,
        () => client.actor(ledger, key).count(`${atMs}`),
        1,
      )
    const { skipped, missed, error } = await schedule.status()
    assert.deepEqual([skipped, missed, error], [0, 0, undefined])
    await schedule.remove()
  }
}

/** Starts a slow bulk job, and returns when it has signalled some of its runs but not all. */
export async function startJob(client: PlasmaClient, name: string): Promise<Finish> {
  const { jobs } = client.actors
  const keys = Array.from({ length: JOB_RUNS }, (_, i) => `${name}-${i}`)
  await Promise.all(keys.map((key) => client.workflow(tally, key).start(null)))
  const id = await jobs.start('signal', tally.kind, {
    keys,
    signal: 'add',
    input: null,
    rate: JOB_RUNS / JOB_SECONDS,
  })
  await until(
    PROGRESS_TIMEOUT_MS,
    () => `the job ${name} does not begin`,
    async () => (await jobs.status(id)).applied > 0,
  )
  assert.equal((await jobs.status(id)).phase, 'acting')
  return async () => {
    const progress = async () => {
      const { phase, applied, skipped, failed, error } = await jobs.status(id)
      return [phase, applied, skipped, failed, error]
    }
    await settles(`the job ${name}`, progress, ['done', JOB_RUNS, 0, 0, undefined])
    const counts = () => Promise.all(keys.map((key) => client.actor(ledger, 'tallies').count(key)))
    await settles(`the signals of the job ${name}`, counts, Array(JOB_RUNS).fill(1))
  }
}

/**
 * Starts a worker with the given library, and returns when its attempt has saved a value. `signal`
 * stops the worker.
 */
export async function holdAttempt(
  client: PlasmaClient,
  key: string,
  {
    cluster,
    worker,
    signal,
  }: { cluster: TestCluster; worker: Libraries['worker']; signal: AbortSignal },
): Promise<Finish> {
  const [saved, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  signal.addEventListener('abort', () => released.resolve())
  const idempotencyKeys = new Set<string>()
  let loads = 0
  const effect = worker.implement(haul, async (_, { once, idempotencyKey }) => {
    idempotencyKeys.add(idempotencyKey)
    const cargo = await once('load', () => `cargo ${++loads}`)
    saved.resolve()
    await released.promise
    return once('unload', () => cargo)
  })
  const { endpoints, token } = cluster
  const log = pino({ enabled: false })
  const serving = worker.serve({ endpoints, token, queues: [key], name: key, signal, log }, effect)
  const run = client.workflow(voyage, key)
  await run.start(null)
  await Promise.race([serving, saved.promise])
  return async () => {
    released.resolve()
    await settles(`the result of ${key}`, async () => (await run.status()).value, 'cargo 1')
    assert.deepEqual([loads, idempotencyKeys.size], [1, 1])
  }
}
