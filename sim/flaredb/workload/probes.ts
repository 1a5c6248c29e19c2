/**
 * The calls of a `probe` step. Ordinary clients are soon all waiting for a node that has a fault, and
 * seldom meet on a key. Probes do not wait for earlier answers, so they keep using leases and caches.
 */

import { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import {
  type IdempotencyKey,
  type Timestamp,
  timestamp,
} from '../../../src/core/flaredb/region/types.ts'
import type { Shard } from '../../../src/runtime/shard.ts'
import { bytesOf } from '../../chainfire/workload/requests.ts'
import type { FaultOf } from '../../engine/faults/schedule.ts'
import type { SimNode } from '../../engine/world/node.ts'
import type { Scheduler } from '../../engine/world/scheduler.ts'
import { toObservedRow, toTimestamp } from './client-context.ts'
import type { FlareCall, ReadCall, TimestampsCall, WriteCall } from './history.ts'
import type { KeySpace } from './keys.ts'
import { mutationsOf, newTxnCall } from './transactions.ts'

const TIMEOUT_MS = 1000
/** The timeout of a burst's calls. A router batches a write only if its deadline is at least a few seconds away. */
const BURST_TIMEOUT_MS = 5000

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
  #bursts = 0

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
    else if (calls === 'races') this.#race({ node, router })
    else
      this.#burst({
        node,
        router: FlareRouter.create(shard.external, { node, timeoutMs: BURST_TIMEOUT_MS }),
      })
  }

  /**
   * Sends puts of one key that follow each other into the log. Among them are the commands that must wait instead: a retry
   * whose first attempt is still in flight, two competing compare-and-swaps, and a transaction.
   */
  #burst(target: Target): void {
    const [key = '', ...others] = this.#keys.registers
    target.router.getTimestamps(2, (range) => {
      if (!range.ok) return
      const session = range.value.first
      this.#put(target, key)
      this.#putTwice(target, key, { session, sequence: 1, ackedBelow: 1 })
      this.#put(target, key, () => this.#get(target, [key]))
      this.#put(target, key, ({ outcome }) => {
        if (!outcome || !('version' in outcome)) return
        this.#put(target, key)
        for (let i = 0; i < 2; i++)
          this.#write(target, this.#newWrite(target, key, outcome.version))
      })
      // A transaction in every burst would keep the key locked most of the time.
      if (++this.#bursts % 4 === 0)
        this.#overwrite(target, [key, ...others.slice(-1)], timestamp(session + 1n))
    })
  }

  /**
   * Sends two attempts of one put at once, with the same idempotency key. Either attempt may be the one that is applied,
   * so the call has an outcome only if one of them reports a version.
   */
  #putTwice(target: Target, key: string, idempotencyKey: IdempotencyKey): void {
    const call = this.#newWrite(target, key)
    for (const attempt of [{ ...call }, { ...call }]) {
      this.#write(target, attempt, idempotencyKey, ({ outcome, returnUs }) => {
        if (outcome && 'version' in outcome) Object.assign(call, { outcome, returnUs })
      })
    }
  }

  #overwrite({ node, router }: Target, keys: readonly string[], startTs: Timestamp): void {
    const call = { ...newTxnCall('overwrite', this.#newCall(node)), startTs }
    call.writes.push(...keys.map((key) => ({ key, value: this.#uniqueValue() })))
    this.calls.push(call)
    router.commitRetry(undefined, startTs, mutationsOf(call), (result) => {
      call.returnUs = this.#scheduler.nowUs
      if (!result.ok) call.outcome = result.problem
      else call.outcome = result.value.type === 'committed' ? result.value : { type: 'aborted' }
    })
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

  #put(target: Target, key: string, onReturn?: (call: WriteCall) => void): void {
    this.#write(target, this.#newWrite(target, key), undefined, onReturn)
  }

  #newWrite({ node }: Target, key: string, expect?: bigint): WriteCall {
    const value = this.#uniqueValue()
    const call: WriteCall = {
      type: 'write',
      key,
      value,
      expect,
      outcome: undefined,
      ...this.#newCall(node),
    }
    this.calls.push(call)
    return call
  }

  #write(
    { router }: Target,
    call: WriteCall,
    idempotencyKey?: IdempotencyKey,
    onReturn?: (call: WriteCall) => void,
  ): void {
    const [key, value] = [bytesOf(call.key), bytesOf(call.value ?? '')]
    const op = { key, action: 'put', value, ttlMs: 0, expect: toTimestamp(call.expect) } as const
    router.write('', op, idempotencyKey, (result) => {
      call.returnUs = this.#scheduler.nowUs
      if (!result.ok) call.outcome = result.problem
      else if (result.value.type === 'written') call.outcome = result.value
      else if (result.value.type === 'mismatch')
        call.outcome = { type: 'mismatch', found: result.value.versions[0] ?? 0n }
      onReturn?.(call)
    })
  }

  #uniqueValue(): string {
    return `probe.${this.calls.length}`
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
