/**
 * The calls of a `probe` step. Ordinary clients are soon all waiting for a node that has a fault, and
 * seldom meet on a key. Probes do not wait for earlier answers, so they keep using leases and caches.
 */

import { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import type { Shard } from '../../../src/runtime/shard.ts'
import { bytesOf } from '../../chainfire/workload/requests.ts'
import type { FaultOf } from '../../engine/faults/schedule.ts'
import type { SimNode } from '../../engine/world/node.ts'
import type { Scheduler } from '../../engine/world/scheduler.ts'
import { toObservedRow } from './client-context.ts'
import type { FlareCall, ReadCall, TimestampsCall, WriteCall } from './history.ts'
import type { KeySpace } from './keys.ts'

const TIMEOUT_MS = 1000

interface Target {
  readonly node: string
  readonly router: FlareRouter
}

export class Probes {
  readonly calls: FlareCall[] = []
  readonly #scheduler: Scheduler
  readonly #keys: KeySpace
  /** A router keeps its routes, so it still reaches a leader that is cut off from the placement driver. */
  readonly #routers = new WeakMap<Shard, FlareRouter>()

  constructor(scheduler: Scheduler, keys: KeySpace) {
    this.#scheduler = scheduler
    this.#keys = keys
  }

  send({ name: node, shards, setup, paused }: SimNode, calls: FaultOf<'probe'>['calls']): void {
    const shard = shards[setup.workers]
    if (shard === undefined || paused) return
    const router =
      this.#routers.get(shard) ??
      FlareRouter.create(shard.external, { node, timeoutMs: TIMEOUT_MS })
    this.#routers.set(shard, router)
    if (calls === 'reads') this.#readEverywhere({ node, router })
    else this.#race({ node, router })
  }

  /** Reads from the oracle and from most regions. */
  #readEverywhere(target: Target): void {
    const { registers, staticKeys } = this.#keys
    this.#getTimestamp(target)
    this.#get(target, [...registers, ...staticKeys.filter((key) => key.endsWith('0'))])
  }

  /** Reads and writes a key that no cache has, and reads it again after both have returned. */
  #race(target: Target): void {
    const key = `${this.#keys.registers[0]}-${this.calls.length}`
    let pending = 2
    const onReturn = (): void => {
      if (--pending === 0) this.#get(target, [key])
    }
    this.#get(target, [key], onReturn)
    this.#put(target, key, onReturn)
  }

  #get({ node, router }: Target, keys: readonly string[], onReturn?: () => void): void {
    const call: ReadCall = {
      type: 'get',
      keys,
      readTs: undefined,
      reverse: false,
      rows: undefined,
      ...this.#newCall(node),
    }
    this.calls.push(call)
    router.get('', keys.map(bytesOf), undefined, (result) => {
      call.returnUs = this.#scheduler.nowUs
      if (result.ok) call.rows = result.value.map(toObservedRow)
      onReturn?.()
    })
  }

  #put({ node, router }: Target, key: string, onReturn: () => void): void {
    const call: WriteCall = {
      type: 'write',
      key,
      value: key,
      expect: undefined,
      outcome: undefined,
      ...this.#newCall(node),
    }
    this.calls.push(call)
    const bytes = bytesOf(key)
    const op = { key: bytes, action: 'put', value: bytes, ttlMs: 0, expect: undefined } as const
    router.write('', op, undefined, (result) => {
      call.returnUs = this.#scheduler.nowUs
      if (!result.ok) call.outcome = result.problem
      else if (result.value.type === 'written') call.outcome = result.value
      onReturn()
    })
  }

  #getTimestamp({ node, router }: Target): void {
    const call: TimestampsCall = { type: 'timestamps', first: 0n, count: 1, ...this.#newCall(node) }
    this.calls.push(call)
    router.getTimestamps(1, (result) => {
      call.returnUs = this.#scheduler.nowUs
      if (result.ok) call.first = result.value.first
    })
  }

  #newCall(node: string): Pick<FlareCall, 'client' | 'node' | 'invokeUs' | 'returnUs'> {
    return { client: 'probe', node, invokeUs: this.#scheduler.nowUs, returnUs: undefined }
  }
}
