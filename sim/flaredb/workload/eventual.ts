/** The workload on an eventual namespace, with its own clients and history. */

import type { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import { EMPTY } from '../../../src/base/bytes.ts'
import { timestamp } from '../../../src/core/flaredb/region/types.ts'
import { bytesOf } from '../../chainfire/workload/requests.ts'
import type { Violation } from '../../engine/report.ts'
import type { Phase } from '../../engine/suite.ts'
import type { RandomStream } from '../../engine/world/random.ts'
import type { Scheduler } from '../../engine/world/scheduler.ts'
import type { World } from '../../engine/world/world.ts'
import { checkConverged, checkEventualCalls, divergentRegions } from '../checkers/convergence.ts'
import {
  EVENTUAL_KEYS,
  EVENTUAL_NAMESPACE,
  randomScan,
  readConverged,
  sendRead,
} from './eventual-reads.ts'
import type { EventualCall, EventualReadCall, EventualWriteCall } from './history.ts'

const CALL_TIMEOUT_US = 9_000_000
const MAX_BATCH_OPS = 8
/** Rows expire at once, during the run, or after it. */
const TTLS_MS = [0, 0, 0, 1, 300, 3000, 20_000, 3_600_000]

interface EventualContext {
  readonly scheduler: Scheduler
  readonly calls: EventualCall[]
  /** Whether the clients use TTLs and scans. */
  readonly usesOptions: boolean
  readonly thinkTimeUs: number
  connect(): FlareRouter | undefined
  takeOperation(): boolean
}

/**
 * A client of an eventual namespace. It sends each batch or read through a random node. A call that
 * times out stays indeterminate in the history.
 */
class EventualClient {
  readonly #context: EventualContext
  readonly #random: RandomStream
  readonly #name: string
  readonly #knownVersions = new Map<string, bigint>()
  #call: EventualCall | undefined
  #sequence = 0
  finished = false

  constructor(context: EventualContext, random: RandomStream, number: number) {
    this.#context = context
    this.#random = random
    this.#name = `e${number}`
  }

  start(): void {
    this.#scheduleNext(this.#random.below(50_000))
  }

  #next(): void {
    const router = this.#context.connect()
    if (router === undefined) this.#scheduleNext(200_000)
    else if (!this.#context.takeOperation()) this.finished = true
    else if (this.#random.below(4) === 0) this.#read(router)
    else this.#write(router)
  }

  #write(router: FlareRouter): void {
    const count = this.#random.below(3) === 0 ? this.#random.between(2, MAX_BATCH_OPS) : 1
    const keys = [...new Set(Array.from({ length: count }, () => this.#random.pick(EVENTUAL_KEYS)))]
    const ops = keys.map((key) => ({
      key,
      value: this.#random.below(5) === 0 ? undefined : `${this.#name}.${++this.#sequence}`,
      ttlMs: this.#context.usesOptions ? this.#random.pick(TTLS_MS) : 0,
    }))
    const read = keys.map((key) => this.#knownVersions.get(key) ?? 0n)
    const after = this.#random.below(2) === 0 ? undefined : highest(read)
    const call: EventualWriteCall = {
      type: 'write',
      ops,
      after,
      subBatches: [],
      ...this.#newCall(),
    }
    this.#begin(call)
    const encodedOps = ops.map(({ key, value, ttlMs }) => ({
      key: bytesOf(key),
      action: value === undefined ? ('delete' as const) : ('put' as const),
      value: value === undefined ? EMPTY : bytesOf(value.padEnd(60)),
      ttlMs: value === undefined ? 0 : ttlMs,
    }))
    const batch = {
      ops: encodedOps,
      after: after === undefined ? undefined : timestamp(after),
      checkExisting: false,
    }
    router.rawBatch(EVENTUAL_NAMESPACE, batch, (result) => {
      if (this.#call !== call) return
      for (const part of result.ok ? result.value : []) {
        if (part.outcome.type !== 'written') continue
        const { version } = part.outcome
        call.subBatches.push({ ops: part.ops, version })
        for (const index of part.ops) this.#knownVersions.set(keys[index] as string, version)
      }
      this.#end(call)
    })
  }

  #read(router: FlareRouter): void {
    const isScan = this.#context.usesOptions && this.#random.below(2) === 0
    const query = isScan ? randomScan(this.#random) : { keys: this.#random.subset(EVENTUAL_KEYS) }
    const call: EventualReadCall = { type: 'read', query, rows: undefined, ...this.#newCall() }
    this.#begin(call)
    sendRead(router, query, (result) => {
      if (this.#call !== call) return
      Object.assign(call, result)
      for (const { key, version } of result.rows ?? []) this.#knownVersions.set(key, version)
      this.#end(call)
    })
  }

  #newCall(): Pick<EventualCall, 'client' | 'invokeUs' | 'returnUs'> {
    return { client: this.#name, invokeUs: this.#context.scheduler.nowUs, returnUs: undefined }
  }

  #begin(call: EventualCall): void {
    this.#call = call
    this.#context.calls.push(call)
    this.#context.scheduler.after(CALL_TIMEOUT_US, { node: this.#name, kind: 'client' }, () => {
      if (this.#call !== call) return
      this.#call = undefined
      this.#next()
    })
  }

  #end(call: EventualCall): void {
    call.returnUs = this.#context.scheduler.nowUs
    this.#call = undefined
    this.#scheduleNext(this.#random.longTailed(0, this.#context.thinkTimeUs * 16))
  }

  #scheduleNext(delayUs: number): void {
    this.#context.scheduler.after(delayUs, { node: this.#name, kind: 'client' }, () => this.#next())
  }
}

function highest(values: readonly bigint[]): bigint {
  let max = 0n
  for (const value of values) if (value > max) max = value
  return max
}

const RETRY_US = 400_000
const CLIENTS = 4
const OPERATIONS = 900
/** Spreads the operations over the same window as the faults. */
const THINK_TIME_US = 90_000

export class EventualWorkload {
  readonly #world: World
  readonly #router: () => FlareRouter | undefined
  readonly #usesOptions: boolean
  readonly history: EventualCall[] = []
  readonly #clients: EventualClient[] = []
  #issued = 0
  #stopped = false
  created = false

  constructor(world: World, router: () => FlareRouter | undefined, usesOptions: boolean) {
    this.#world = world
    this.#router = router
    this.#usesOptions = usesOptions
    const { scheduler, randomness } = world
    const context = {
      scheduler,
      calls: this.history,
      usesOptions,
      thinkTimeUs: THINK_TIME_US,
      connect: () => this.#router(),
      takeOperation: () => !this.#stopped && this.#issued++ < OPERATIONS,
    }
    for (let i = 1; i <= CLIENTS; i++) {
      this.#clients.push(new EventualClient(context, randomness.stream('eventual', `e${i}`), i))
    }
  }

  /** Creates the namespace, retrying until it exists, and then starts the clients. */
  start(): void {
    if (this.created) return
    this.#world.scheduler.after(RETRY_US, { node: '', kind: 'setup' }, () => this.start())
    this.#router()?.admin.createNamespace(EVENTUAL_NAMESPACE, 'eventual', (result) => {
      if (this.created || (!result.ok && result.problem.reason !== 'exists')) return
      this.created = true
      for (const client of this.#clients) client.start()
    })
  }

  get finished(): boolean {
    return this.#clients.every(({ finished }) => finished)
  }

  stop(): void {
    this.#stopped = true
  }

  stopAt(atUs: number | undefined): void {
    if (atUs === undefined) return
    const { scheduler } = this.#world
    scheduler.at(Math.max(atUs, scheduler.nowUs), { node: '', kind: 'setup' }, () => this.stop())
  }

  /** Returns the liveness conditions that are still unmet. */
  unmet(): readonly string[] {
    return this.finished
      ? divergentRegions(this.#world)
      : ['a client of the eventual namespace has not finished']
  }

  /** Call once `unmet` is empty. */
  *finalReads(): Iterable<Phase> {
    if (this.#usesOptions) yield readConverged(this.#world, this.#router, this.history)
  }

  check(): Violation[] {
    const { flare } = this.#world
    if (flare === undefined) return []
    return [...checkEventualCalls(this.history, flare.eventual), ...checkConverged(this.#world)]
  }

  get operations(): number {
    return this.history.length
  }
}
