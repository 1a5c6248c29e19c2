/** One kind of numbered write for each service, and the read that finds it again. */

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import * as chainfire from '../../src/client/chainfire/index.ts'
import * as flare from '../../src/client/flaredb/index.ts'
import * as iam from '../../src/client/iam/index.ts'
import * as client from '../../src/client/index.ts'
import * as browser from '../../src/durable/client/browser/index.ts'
import type { Assignment } from '../../src/durable/core/task-queues.ts'
import * as worker from '../../src/durable/worker/index.ts'
import { type TestCluster, until } from '../support/cluster.ts'
import { collect } from '../support/collect.ts'
import { org } from '../support/policy-requests.ts'
import { PROGRESS_TIMEOUT_MS } from '../support/tier.ts'
import { account, ledger, order } from './actors.ts'
import { errand, yearly } from './errands.ts'
import { RECORDED_WRITES } from './releases.ts'
import { helper } from './stages.ts'
import { note, trip } from './workflows.ts'

/** Each file also exports the actors of the one before. */
export const ACTOR_FILES = [
  'actors',
  'notes',
  'workflows',
  'stages',
  'errands',
  'backlogs',
] as const
export const actorFile = (name: (typeof ACTOR_FILES)[number]): string =>
  join(import.meta.dirname, `${name}.ts`)

export interface Service {
  readonly name: string
  write(n: number): Promise<unknown>
  /** Rejects unless the write was applied, and only once. */
  check(n: number): Promise<void>
}

export const OWN_LIBRARIES = { client, chainfire, flare, iam, worker }
export type Libraries = typeof OWN_LIBRARIES

/** Some are large enough for the files of values. */
const valueAt = (n: number): string => String(n).padEnd(n % 5 === 0 ? 3000 : 20, '.')
/** The first is too large for a record. */
const textAt = (n: number): string => String(n).padEnd(n === 1 ? 70_000 : 20, '.')

/** Waits until `read` returns the expected value. */
export async function settles(what: string, read: () => unknown, expected: unknown): Promise<void> {
  let actual: unknown
  await until(
    PROGRESS_TIMEOUT_MS,
    () => `${what} is ${JSON.stringify(actual)}, not ${JSON.stringify(expected)}`,
    async () => {
      actual = await read()
      return isDeepStrictEqual(actual, expected)
    },
  )
}

type Target = Pick<TestCluster, 'endpoints' | 'token'>

/** An attempt is lost once its worker has been silent for this long. */
const LEASE_MS = 10_000

const optionsOf = ({ endpoints, token }: Target) => ({ endpoints, token, timeoutMs: 30_000 })

/** Enters each name in a ledger, with a session of its own. */
export async function visit(target: Target, key: string, names: string[], libraries: Libraries) {
  const enter = async (name: string): Promise<void> => {
    const visitor = libraries.client.connect(optionsOf(target))
    await visitor
      .actor(ledger, key)
      .enter(name)
      .finally(() => visitor.close())
  }
  for (let i = 0; i < names.length; i += 20) await Promise.all(names.slice(i, i + 20).map(enter))
}

export function connectServices(target: Target, prefix: string, libraries = OWN_LIBRARIES) {
  const options = optionsOf(target)
  const client = libraries.client.connect(options)
  const store = libraries.chainfire.connect(options)
  const db = libraries.flare.connect(options)
  const page = browser.connect({
    ...options,
    endpoints: target.endpoints.map((at) => `http://${at}`),
  })
  const key = (n: number): string => `${prefix}-${n}`
  const expect = (n: number, row: { value: Uint8Array } | undefined): void =>
    assert.equal(row && flare.textOf(row.value), valueAt(n), `${key(n)} is lost`)
  const expectEntry = async (of: string, name: string) =>
    assert.equal(await client.actor(ledger, of).count(name), 1, `the count of ${name}`)

  const basic: Service[] = [
    {
      name: 'Chainfire',
      write: (n) => store.kv.put(key(n), valueAt(n)),
      check: async (n) => expect(n, (await store.kv.get(key(n))).kvs[0]),
    },
    {
      name: 'FlareDB',
      write: (n) => db.namespace().put(key(n), valueAt(n)),
      check: async (n) => expect(n, await db.namespace().get(key(n))),
    },
    {
      name: 'IAM',
      write: (n) => client.iam.create(org(key(n))),
      check: async (n) => void (await client.iam.record('org', key(n))),
    },
    {
      name: 'actors',
      write: (n) => client.actor(account, key(n)).deposit(n),
      check: async (n) =>
        assert.equal((await client.actors.inspect(account, key(n)))?.state.balance, n),
    },
  ]

  /** The effect waits for the file `after`. */
  const placeOrder = (n: number, after = '/') =>
    client.actor(order, key(n)).place({ ledger: prefix, after })
  async function checkOrder(n: number): Promise<void> {
    const state = async () => ({ ...(await client.actors.inspect(order, key(n)))?.state })
    await settles(`order ${key(n)}`, state, { placed: 1, shipped: 1, booked: 1, reminded: 1 })
    for (const how of ['sent', 'requested']) await expectEntry(prefix, `${how} ${key(n)}`)
  }
  const twice = (n: number): string[] => [`a ${key(n)}`, `b ${key(n)}`]

  const compound: Service[] = [
    {
      name: 'transactions',
      write: (n) =>
        db.transact(async (transaction) => {
          const rows = transaction.namespace('default')
          for (const name of twice(n)) rows.put(name, (await rows.get(name)) ? 'again' : valueAt(n))
        }),
      async check(n) {
        for (const name of twice(n)) expect(n, await db.namespace().get(name))
      },
    },
    { name: 'effects, timers and messages', write: placeOrder, check: checkOrder },
    {
      name: 'concurrent calls',
      write: (n) => Promise.all(twice(n).map((name) => client.actor(ledger, prefix).enter(name))),
      async check(n) {
        for (const name of twice(n)) await expectEntry(prefix, name)
      },
    },
  ]

  const connections = new Map<number, { close(): void }>()
  const noteKey = (n: number): string => `joined ${key(n)}`

  const features: Service[] = [
    {
      name: 'workflows',
      write: (n) => client.workflow(trip, key(n)).start(Uint8Array.of(n)),
      async check(n) {
        const run = client.workflow(trip, key(n))
        await run.arrive(Uint8Array.of(0))
        assert.deepEqual(await run.result(), [n, 0])
        await expectEntry('trips', key(n))
      },
    },
    {
      name: 'large values, indexes and histories',
      write: (n) => client.actor(note, key(n)).write(textAt(n)),
      async check(n) {
        assert.equal(await client.actor(note, key(n)).read(), textAt(n))
        assert.equal(await client.actors.count(note, 'title', { equals: `title of ${key(n)}` }), 1)
        assert.equal((await collect(client.actors.history(note, key(n)))).length, 1)
      },
    },
    {
      name: 'connections',
      write: async (n) => connections.set(n, await page.join('note', noteKey(n))),
      async check(n) {
        connections.get(n)?.close()
        const present = async () => (await client.actors.inspect(note, noteKey(n)))?.state.present
        await settles(`the number of connections of ${noteKey(n)}`, present, 0)
      },
    },
    {
      name: 'rows of sessions',
      write: (n) => visit(options, `${prefix} visitors`, twice(n), libraries),
      async check(n) {
        for (const name of twice(n)) await expectEntry(`${prefix} visitors`, name)
      },
    },
  ]

  /**
   * Sends a request as a worker in another language would. Returns undefined if the attempt is
   * over.
   */
  async function work(n: number, path: string, body: unknown) {
    const response = await fetch(`http://${target.endpoints[0]}/v1/queues/${key(n)}/${path}`, {
      method: 'POST',
      headers: { authorization: `Bearer ${target.token}` },
      body: JSON.stringify(body),
    })
    const text = await response.text()
    if (response.status === 410) return undefined
    assert.equal(response.status, 200, text)
    return JSON.parse(text)
  }
  /**
   * Takes the attempt that waits, and returns it once `report` has been accepted. This worker does
   * not renew its lease, so a very busy cluster may end the attempt first. The worker then takes
   * the next one, as the protocol demands.
   */
  async function takeAttempt(
    n: number,
    report: (attempt: Assignment) => Promise<unknown>,
  ): Promise<Assignment> {
    let attempt: Assignment | undefined
    await until(
      PROGRESS_TIMEOUT_MS,
      () => `no attempt waits in ${key(n)}`,
      async () => {
        const startMs = performance.now()
        attempt = (await work(n, 'poll', { worker: 'test', effects: ['carry'] })).attempts[0]
        if (attempt === undefined) return false
        if ((await report(attempt)) !== undefined) return true
        const heldMs = Math.round(performance.now() - startMs)
        assert.ok(heldMs >= LEASE_MS, `the attempt in ${key(n)} was over after only ${heldMs} ms`)
        return false
      },
    )
    return attempt as Assignment
  }

  const errands: Service[] = [
    {
      name: 'retried and parked runs, and workers',
      async write(n) {
        const run = client.workflow(errand, key(n))
        await run.start(n)
        await run.approve(false)
        await assert.rejects(run.result(), /refused/)
        await client.actors.retry(errand, key(n), { from: 'approve' })
        await run.approve(true)
        const { id } = await takeAttempt(n, ({ id, idempotencyKey }) =>
          work(n, `attempts/${id}/save?name=key`, idempotencyKey),
        )
        // The others keep their leases, which end in the cluster that opens the data.
        if (n > RECORDED_WRITES)
          assert.notEqual(await work(n, `attempts/${id}/fail`, { message: 'not yet' }), undefined)
        await settles(`the run ${key(n)}`, async () => (await run.status()).status, 'parked')
      },
      async check(n) {
        const run = client.workflow(errand, key(n))
        assert.equal(await run.view(), 'under way')
        const { idempotencyKey, saved } = await takeAttempt(n, ({ id }) =>
          work(n, `attempts/${id}/complete`, 2 * n),
        )
        assert.deepEqual(saved, [{ name: 'key', value: idempotencyKey }])
        await client.actors.retry(errand, key(n), { from: 'work/1/broken', result: 3 })
        await client.workflow(helper, key(n)).go(null)
        await run.approve(true)
        assert.equal(await run.ask(1), n + 1)
        const last = { winner: 'approve', approve: true }
        assert.deepEqual(await run.result(), [2 * n, 3, null, { ok: true, value: n + 1 }, last])
        const { count } = client.actor(ledger, 'errands')
        const counts = [await count(`booked ${key(n)}`), await count(`cancelled ${key(n)}`)]
        assert.deepEqual(counts, [2, 1])
      },
    },
    {
      name: 'schedules',
      write: (n) => client.actor(yearly, key(n)).set({ cron: `${n} 0 1 1 *` }),
      async check(n) {
        const { repeat, nextMs = 0 } = await client.actor(yearly, key(n)).status()
        assert.deepEqual(repeat, { cron: `${n} 0 1 1 *`, timeZone: 'UTC' })
        assert.equal(new Date(nextMs).getUTCMinutes(), n)
      },
    },
  ]

  return {
    client,
    page,
    placeOrder,
    checkOrder,
    common: [...basic, ...compound],
    features,
    errands,
    /** The services whose writes the recorded data of a release holds. */
    recorded: [...basic, ...compound, ...features, ...errands],
    close(): void {
      for (const each of [client, store, db, page]) each.close()
    },
  }
}
