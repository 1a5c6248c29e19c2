/**
 * The workflows, retries, connections and searches of a soak test. Their calls are retried until
 * the faults have passed, so each load knows what the cluster must contain.
 */

import { isDeepStrictEqual } from 'node:util'
import { retryFor } from '../../../src/cli/smoke/check.ts'
import type { PlasmaClient } from '../../../src/client/connect.ts'
import {
  type ActorConnection,
  type BrowserClient,
  connect,
} from '../../../src/durable/client/browser/index.ts'
import type { ActorError } from '../../../src/durable/client/error.ts'

/**
 * Longer than a fault, plus a lost effect's lease or the 40 s after which a lost connection ends.
 */
export const DEADLINE_MS = 120_000
const CONNECTIONS_PER_ROOM = 8
/** A prime, so that every item gets every operation. */
const ITEMS = 53

/** `step` and `finish` reject if a check fails. */
export interface Load {
  readonly invariant: string
  readonly periodUs: number
  step(): Promise<void>
  finish(): Promise<void>
  close?(): void
}

export function expect(what: string, actual: unknown, expected: unknown): void {
  if (!isDeepStrictEqual(actual, expected))
    throw new Error(`${what} is ${JSON.stringify(actual)}, not ${JSON.stringify(expected)}`)
}

/**
 * Repeats a call that is safe to repeat. With short retentions, its session may expire during a
 * fault.
 */
export async function call(
  { actors }: PlasmaClient,
  ...args: [string, string, string, unknown?]
): Promise<void> {
  for (let attempts = 3; ; attempts--) {
    try {
      return void (await actors.call(...args))
    } catch (error) {
      if (attempts === 1 || (error as ActorError).code !== 'undetermined') throw error
    }
  }
}

/**
 * Runs one job after another, each under a new key. Each reports three steps to a shared actor,
 * ends, and expires.
 */
export function jobs(client: PlasmaClient, name: string): Load {
  const { actors } = client
  let steps = 0
  async function finish(): Promise<void> {
    const key = `${name}:${steps - 3}`
    await retryFor(DEADLINE_MS, async () => {
      const { status } = (await actors.call('job', key, 'status')) as { status: string }
      expect(`the status of ${key}`, status, 'none')
    })
    const { count, ids } = (await actors.call('copy', name, 'read')) as {
      count: number
      ids: number[]
    }
    expect(`the number of steps of ${name}`, count, steps)
    const inOrder = ids.map((_, i) => steps - ids.length + i)
    expect(`the list of steps of ${name}`, ids, inOrder)
  }
  async function step(): Promise<void> {
    await finish()
    const key = `${name}:${steps}`
    await call(client, 'job', key, 'start', steps)
    // A repeated signal finds that the run has ended, or has expired.
    await call(client, 'job', key, 'finish', steps + 2).catch((error: ActorError) => {
      if (error.thrown?.code !== 'not-started') throw error
    })
    steps += 3
  }
  return { invariant: 'actors.workflows', periodUs: 6_000_000, step, finish }
}

/** Each order is charged by a worker, fails for lack of stock, and is retried after a delivery. */
export function orders(client: PlasmaClient, name: string): Load {
  const { actors } = client
  let count = 0
  const awaitEnd = (key: string, expected: object) =>
    retryFor(DEADLINE_MS, async () => {
      const { status, value, error } = await actors.workflow('order', key).status()
      // The test kills workers, and the third lost attempt in a row parks a run for longer than
      // this deadline. The load then resumes it, as an impatient operator would.
      if (status === 'parked' && error?.causes?.some(({ name }) => name === 'AttemptsLost'))
        await call(client, 'order', key, 'resume')
      expect(`the end of order ${key}`, { status, value, code: error?.code }, expected)
    })
  async function finish(): Promise<void> {
    const expected = { delivered: count, reserved: count, shipped: count }
    expect(`the stock of ${name}`, await actors.call('stock', name, 'read'), expected)
  }
  async function step(): Promise<void> {
    const key = `${name}:${++count}`
    await call(client, 'order', key, 'start', count)
    await awaitEnd(key, { status: 'failed', value: undefined, code: 'sold-out' })
    await call(client, 'stock', name, 'deliver', count)
    await retryFor(DEADLINE_MS, async () => {
      const { status } = await actors.workflow('order', key).status()
      if (status === 'failed') await actors.retry('order', key)
    })
    await awaitEnd(key, { status: 'completed', value: count + 1, code: undefined })
    await finish()
  }
  return { invariant: 'actors.retries', periodUs: 4_000_000, step, finish }
}

/** Browsers join a room, each on its own socket, and the oldest leaves. */
export function room(endpoints: readonly string[], key: string): Load {
  const urls = endpoints.map((endpoint) => `http://${endpoint}`)
  const visitors: { client: BrowserClient; connection: ActorConnection }[] = []
  function open(): BrowserClient {
    urls.push(urls.shift() as string)
    return connect({ endpoints: [...urls], onWarning() {} })
  }
  const observer = open()
  const checkPresence = () =>
    retryFor(DEADLINE_MS, async () => {
      const watch = observer.watch('room', key, { signal: AbortSignal.timeout(DEADLINE_MS) })
      let presence: unknown
      for await (presence of Reflect.get(watch, 'presence')()) break
      const ids = visitors.map(({ connection }) => connection.id).sort()
      expect(`the presence in room ${key}`, presence, { open: ids.length, ids })
    })
  let steps = 0
  async function step(): Promise<void> {
    const client = open()
    // A signal with a timeout would also end the connection later.
    const late = setTimeout(() => client.close(), DEADLINE_MS)
    const connection = await client.join('room', key).finally(() => clearTimeout(late))
    visitors.push({ client, connection })
    if (visitors.length > CONNECTIONS_PER_ROOM) visitors.shift()?.client.close()
    // After a node's death, this waits until its connections have expired.
    if (++steps % CONNECTIONS_PER_ROOM === 0) await checkPresence()
  }
  function leave(): void {
    for (const { client } of visitors.splice(0)) client.close()
  }
  return {
    invariant: 'actors.connections',
    periodUs: 2_000_000,
    step,
    async finish() {
      await checkPresence()
      leave()
      await checkPresence()
    },
    close() {
      leave()
      observer.close()
    },
  }
}

/**
 * Sets and deletes items, and compares their states, histories and indexes with what was written.
 */
export function items(client: PlasmaClient): Load {
  const { actors } = client
  const values = new Map<string, number>()
  let steps = 0
  async function checkSearch(digit?: number): Promise<void> {
    const found: string[] = []
    const entries =
      digit === undefined
        ? actors.search('item', 'value')
        : actors.search('item', 'digit', { equals: digit })
    for await (const { key } of entries) found.push(key)
    const matches = [...values].filter(([, value]) => digit === undefined || value % 10 === digit)
    const keys = matches.sort(([, a], [, b]) => a - b).map(([key]) => key)
    expect(`the search for ${digit ?? 'all'}`, found, keys)
  }
  async function checkState(key: string): Promise<void> {
    const { value } = (await actors.call('item', key, 'read')) as { value?: number }
    expect(`the value of item ${key}`, value, values.get(key))
  }
  async function step(): Promise<void> {
    const key = String(++steps % ITEMS)
    await checkState(key)
    if (steps % 7 === 0) {
      await call(client, 'item', key, 'remove')
      values.delete(key)
    } else {
      await call(client, 'item', key, 'set', steps)
      values.set(key, steps)
      let latest: unknown
      for await (const entry of actors.history('item', key)) latest = Reflect.get(entry, 'input')
      expect(`the last input in the history of item ${key}`, latest, steps)
    }
    await checkSearch(steps % 3 === 0 ? undefined : steps % 10)
  }
  async function finish(): Promise<void> {
    for (const key of values.keys()) await checkState(key)
    await checkSearch()
  }
  return { invariant: 'actors.indexes', periodUs: 2_000_000, step, finish }
}
