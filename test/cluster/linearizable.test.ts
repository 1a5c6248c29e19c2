/**
 * A black-box linearizability test in the style of Jepsen. Clients on every node read, write and
 * compare-and-swap a few keys while leaders are killed, and the recorded history is checked.
 */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  type RegisterCall,
  searchLinearization,
} from '../../sim/engine/checkers/register-search.ts'
import { connect, type PlasmaClient } from '../../src/client/connect.ts'
import { CallFailed } from '../../src/client/failure.ts'
import { textOf } from '../../src/client/values.ts'
import { TestCluster } from '../support/cluster.ts'

const KEYS = ['a', 'b', 'c', 'd']
const CLIENTS = 6
const CALL_MS = 3000
/** Pause between one client's calls, to leave CPU for restarting nodes. */
const THINK_TIME_MS = 5

describe('three nodes, killed in turn', () => {
  let cluster: TestCluster
  before(async () => {
    cluster = await TestCluster.start({ sets: ['shards=2'] })
    await cluster.leader()
  })
  after(() => cluster?.stop())

  it('produce a linearizable history', async () => {
    const history = new History()
    let ended = false
    const clients = Array.from({ length: CLIENTS }, async (_, i) => {
      const endpoint = cluster.node(i % cluster.nodes.length).endpoint
      const client = connect({ endpoints: [endpoint], timeoutMs: CALL_MS })
      for (let n = 0; !ended; n++) {
        await history.call(client, `${i}.${n}`, i + n)
        await sleep(THINK_TIME_MS)
      }
      client.close()
    })
    try {
      for (const _ of cluster.nodes) {
        await history.waitForCalls(60)
        const victim = await cluster.leader()
        await cluster.kill(victim)
        await history.waitForCalls(60)
        await cluster.startNode(victim)
      }
      await history.waitForCalls(60)
    } finally {
      ended = true
    }
    await Promise.all(clients)
    for (const key of KEYS) {
      const calls = history.callsOn(key)
      assert.equal(
        searchLinearization(calls, 2_000_000).verdict,
        'linearizable',
        `${key}: ${history.format(key)}`,
      )
    }
    assert.ok(
      KEYS.every((key) => history.callsOn(key).some(({ action }) => action.type === 'read')),
    )
  })
})

/** The history of client calls, by key. */
class History {
  readonly #calls = new Map<string, RegisterCall[]>()
  #completed = 0

  callsOn(key: string): readonly RegisterCall[] {
    return this.#calls.get(key) ?? []
  }

  format(key: string): string {
    return this.callsOn(key)
      .map(({ invokeUs, returnUs, action }) => `${invokeUs}..${returnUs} ${JSON.stringify(action)}`)
      .join('\n')
  }

  /** Waits for `count` more completed calls. */
  async waitForCalls(count: number): Promise<void> {
    const goal = this.#completed + count
    const deadline = performance.now() + 60_000
    while (this.#completed < goal) {
      assert.ok(performance.now() < deadline, `only ${this.#completed} of ${goal} calls completed`)
      await sleep(20)
    }
  }

  /**
   * Runs the calls that `step` selects: a read, a write and a read, or a read and a
   * compare-and-swap.
   */
  async call(client: PlasmaClient, value: string, step: number): Promise<void> {
    const key = KEYS[step % KEYS.length] as string
    if (step % 3 === 0) await this.#write(key, value, client)
    const seen = await this.#read(key, client)
    if (step % 3 === 1 && seen !== undefined) await this.#swap(key, seen, value, client)
  }

  async #write(key: string, value: string, { kv }: PlasmaClient): Promise<void> {
    const invokeUs = nowUs()
    const result = await outcome(kv.put(key, value))
    if (result.type === 'not-applied') return
    const returnUs = result.type === 'completed' ? nowUs() : undefined
    this.#add(key, { invokeUs, returnUs, action: { type: 'write', value } })
  }

  async #read(key: string, { kv }: PlasmaClient): Promise<string | undefined> {
    const invokeUs = nowUs()
    const result = await outcome(kv.get(key))
    if (result.type !== 'completed') return undefined
    const found = result.value.kvs[0]
    const value = found && textOf(found.value)
    this.#add(key, { invokeUs, returnUs: nowUs(), action: { type: 'read', value } })
    return value
  }

  async #swap(key: string, from: string, to: string, { kv }: PlasmaClient): Promise<void> {
    const invokeUs = nowUs()
    const compare = [{ key, target: 'value', is: '=', to: from }] as const
    const result = await outcome(kv.txn({ compare, success: [{ op: 'put', key, value: to }] }))
    if (result.type === 'not-applied') return
    const isCompleted = result.type === 'completed'
    const action = {
      type: 'cas',
      from,
      to,
      done: isCompleted ? result.value.succeeded : undefined,
    } as const
    this.#add(key, { invokeUs, returnUs: isCompleted ? nowUs() : undefined, action })
  }

  #add(key: string, call: RegisterCall): void {
    this.#calls.set(key, [...this.callsOn(key), call])
    if (call.returnUs !== undefined) this.#completed++
  }
}

type Outcome<T> =
  | { readonly type: 'completed'; readonly value: T }
  | { readonly type: 'unknown' }
  | { readonly type: 'not-applied' }

async function outcome<T>(call: Promise<T>): Promise<Outcome<T>> {
  try {
    return { type: 'completed', value: await call }
  } catch (error) {
    if (!(error instanceof CallFailed)) throw error
    // A stopped node rejects connections immediately, so avoid a busy loop.
    await sleep(50)
    return { type: error.outcome === 'unknown' ? 'unknown' : 'not-applied' }
  }
}

const nowUs = (): number => Math.round(performance.now() * 1000)
