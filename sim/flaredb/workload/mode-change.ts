/**
 * The workload on a namespace that keeps switching between strong and eventual mode. After
 * recovery, the last change must complete and a final read must see all acknowledged writes.
 */

import type { Outcome, Problem } from '../../../src/api/flaredb/router/outcome.ts'
import { RequestTrace } from '../../../src/api/flaredb/router/request-trace.ts'
import type { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import { EMPTY } from '../../../src/base/bytes.ts'
import {
  type NamespaceMode,
  type ResultRow,
  timestamp,
} from '../../../src/core/flaredb/region/types.ts'
import { bytesOf } from '../../chainfire/workload/requests.ts'
import type { Violation } from '../../engine/report.ts'
import type { RandomStream } from '../../engine/world/random.ts'
import type { Scheduler } from '../../engine/world/scheduler.ts'
import type { World } from '../../engine/world/world.ts'
import { divergentRegions } from '../checkers/convergence.ts'
import { checkModeChanges } from '../checkers/mode-change.ts'
import { toObservedRow } from './client-context.ts'
import type { ModeChangeCall, ModeChangeRead, ModeChangeWrite } from './history.ts'

/**
 * "turning" is a former term for a mode change. It stays, here and in the random stream and event
 * labels below, because changing it would change every run.
 */
const MODE_CHANGE_NAMESPACE = 'turning'
const CALL_TIMEOUT_US = 9_000_000
const ROUTER_TIMEOUT_MS = 5000

interface ModeChangeContext {
  readonly scheduler: Scheduler
  readonly calls: ModeChangeCall[]
  readonly keys: readonly string[]
  readonly thinkTimeUs: number
  connect(): FlareRouter | undefined
  takeOperation(): boolean
}

/** The request trace field that counts the region requests of one call. */
interface TraceFields {
  readonly requests: number
}

/**
 * A client of a namespace that changes its mode. It uses the API of the mode that it last observed,
 * and switches on a `namespace-mode` error. A call that times out stays indeterminate in the
 * history.
 */
class ModeChangeClient {
  readonly #context: ModeChangeContext
  readonly #random: RandomStream
  readonly #name: string
  readonly #knownVersions = new Map<string, bigint>()
  #mode: NamespaceMode = 'eventual'
  #call: ModeChangeCall | undefined
  #sequence = 0
  finished = false

  constructor(context: ModeChangeContext, random: RandomStream, number: number) {
    this.#context = context
    this.#random = random
    this.#name = `t${number}`
  }

  start(): void {
    this.#scheduleNext(this.#random.below(50_000))
  }

  #next(): void {
    const router = this.#context.connect()
    if (router === undefined) this.#scheduleNext(200_000)
    else if (!this.#context.takeOperation()) this.finished = true
    else if (this.#random.below(3) === 0) this.#read(router)
    else this.#write(router)
  }

  #write(router: FlareRouter): void {
    const key = this.#random.pick(this.#context.keys)
    const mode = this.#mode
    const value = this.#random.below(5) === 0 ? undefined : `${this.#name}.${++this.#sequence}`
    const isConditional = mode === 'strong' && this.#random.below(2) === 0
    const expect = isConditional ? (this.#knownVersions.get(key) ?? 0n) : undefined
    const call: ModeChangeWrite = {
      type: 'write',
      value,
      expect,
      status: 'indeterminate',
      version: 0n,
      ...this.#newCall(key, mode),
    }
    this.#begin(call)
    const op = {
      key: bytesOf(key),
      action: value === undefined ? ('delete' as const) : ('put' as const),
      value: value === undefined ? EMPTY : bytesOf(value),
      ttlMs: 0,
    }
    const trace = new RequestTrace()
    const routerWithDeadline = router.within(ROUTER_TIMEOUT_MS, trace)
    if (mode === 'strong') this.#writeStrong(routerWithDeadline, call, op)
    else {
      const batch = { ops: [op], after: undefined, checkExisting: false }
      routerWithDeadline.rawBatch(MODE_CHANGE_NAMESPACE, batch, (result) => {
        const outcome = result.ok ? result.value[0]?.outcome : undefined
        if (outcome?.type === 'written') {
          const { requests } = trace.fields() as TraceFields
          this.#onWritten(call, outcome.version, requests > 1)
        } else this.#onFailed(call, result.ok ? outcome?.problem : result.problem)
      })
    }
  }

  #writeStrong(
    router: FlareRouter,
    call: ModeChangeWrite,
    op: {
      readonly key: Uint8Array
      readonly action: 'put' | 'delete'
      readonly value: Uint8Array
      readonly ttlMs: number
    },
  ): void {
    const expect = call.expect === undefined ? undefined : timestamp(call.expect)
    router.write(MODE_CHANGE_NAMESPACE, { ...op, expect }, undefined, (result) => {
      if (!result.ok) this.#onFailed(call, result.problem)
      else if (result.value.type === 'written') this.#onWritten(call, result.value.version, false)
      else {
        this.#knownVersions.set(call.key, result.value.versions[0] ?? 0n)
        this.#onFailed(call, undefined)
      }
    })
  }

  #read(router: FlareRouter): void {
    const key = this.#random.pick(this.#context.keys)
    const call: ModeChangeRead = { type: 'read', row: undefined, ...this.#newCall(key, this.#mode) }
    this.#begin(call)
    const onResult = (result: Outcome<readonly ResultRow[]>): void => {
      if (this.#call !== call) return
      if (!result.ok) {
        this.#onError(result.problem)
        // A failed read constrains nothing, so drop it from the history.
        this.#context.calls.splice(this.#context.calls.indexOf(call), 1)
      } else {
        const [row] = result.value
        call.row = row && toObservedRow(row)
        this.#knownVersions.set(key, row?.version ?? 0n)
      }
      this.#end(call)
    }
    const routerWithDeadline = router.within(ROUTER_TIMEOUT_MS)
    if (call.mode === 'strong')
      routerWithDeadline.get(MODE_CHANGE_NAMESPACE, [bytesOf(key)], undefined, onResult)
    else routerWithDeadline.rawGet(MODE_CHANGE_NAMESPACE, [bytesOf(key)], onResult)
  }

  #onWritten(call: ModeChangeWrite, version: bigint, wasRetried: boolean): void {
    if (this.#call !== call) return
    call.status = wasRetried ? 'maybe-duplicated' : 'applied'
    call.version = version
    this.#knownVersions.set(call.key, version)
    this.#end(call)
  }

  #onFailed(call: ModeChangeWrite, problem: Problem | undefined): void {
    if (this.#call !== call) return
    this.#onError(problem)
    call.status = problem?.reason === 'undetermined' ? 'indeterminate' : 'rejected'
    this.#end(call)
  }

  #onError(problem: Problem | undefined): void {
    if (problem?.reason === 'namespace-mode') {
      this.#mode = this.#mode === 'strong' ? 'eventual' : 'strong'
    }
  }

  #newCall(key: string, mode: NamespaceMode) {
    const invokeUs = this.#context.scheduler.nowUs
    return { client: this.#name, key, mode, invokeUs, returnUs: undefined }
  }

  #begin(call: ModeChangeCall): void {
    this.#call = call
    this.#context.calls.push(call)
    this.#context.scheduler.after(CALL_TIMEOUT_US, { node: this.#name, kind: 'client' }, () => {
      if (this.#call !== call) return
      this.#call = undefined
      this.#next()
    })
  }

  #end(call: ModeChangeCall): void {
    call.returnUs = this.#context.scheduler.nowUs
    this.#call = undefined
    this.#scheduleNext(this.#random.longTailed(0, this.#context.thinkTimeUs * 16))
  }

  #scheduleNext(delayUs: number): void {
    this.#context.scheduler.after(delayUs, { node: this.#name, kind: 'client' }, () => this.#next())
  }
}

const RETRY_US = 400_000
const CLIENTS = 4
const KEYS = 40
const OPERATIONS = 900
/** Spreads the operations over the same window as the faults. */
const THINK_TIME_US = 90_000
/** Minimum interval between mode change requests. */
const MIN_CHANGE_INTERVAL_US = 2_500_000

export class ModeChangeWorkload {
  readonly #world: World
  readonly #router: () => FlareRouter | undefined
  readonly history: ModeChangeCall[] = []
  readonly #clients: ModeChangeClient[] = []
  readonly #keys = Array.from({ length: KEYS }, (_, i) => `turn${String(i).padStart(2, '0')}`)
  readonly #random: RandomStream
  #issued = 0
  #stopped = false
  #created = false
  /** The namespace's status as last reported by the placement driver. */
  #lastStatus: string | undefined
  #polling = false
  #finalReads: ModeChangeCall[] | undefined

  constructor(world: World, router: () => FlareRouter | undefined) {
    this.#world = world
    this.#router = router
    const { scheduler, randomness } = world
    this.#random = randomness.stream('turning', '')
    const context = {
      scheduler,
      calls: this.history,
      keys: this.#keys,
      thinkTimeUs: THINK_TIME_US,
      connect: () => this.#router(),
      takeOperation: () => !this.#stopped && this.#issued++ < OPERATIONS,
    }
    for (let i = 1; i <= CLIENTS; i++) {
      this.#clients.push(new ModeChangeClient(context, randomness.stream('turning', `t${i}`), i))
    }
  }

  /** Creates the namespace, retrying until it exists, and then starts the clients. */
  start(): void {
    if (this.#created) return
    this.#schedule(RETRY_US, () => this.start())
    this.#router()?.admin.createNamespace(MODE_CHANGE_NAMESPACE, 'eventual', (result) => {
      if (this.#created || (!result.ok && result.problem.reason !== 'exists')) return
      this.#created = true
      for (const client of this.#clients) client.start()
      this.#requestChange()
    })
  }

  get finished(): boolean {
    return this.#clients.every(({ finished }) => finished)
  }

  stop(): void {
    this.#stopped = true
  }

  /** Returns the liveness conditions that are still unmet. */
  unmet(): readonly string[] {
    if (!this.finished) return ['a client of the mode change workload has not finished']
    if (this.#finalReads !== undefined) return []
    this.#pollStatus()
    return [`the mode change or the final read has not completed: ${this.#lastStatus}`]
  }

  check(): Violation[] {
    return checkModeChanges([...this.history, ...(this.#finalReads ?? [])])
  }

  /** Requests the other mode, or sometimes reverts a change that is in progress. */
  #requestChange(): void {
    if (this.#stopped) return
    this.#schedule(MIN_CHANGE_INTERVAL_US + this.#random.below(2 * MIN_CHANGE_INTERVAL_US), () =>
      this.#requestChange(),
    )
    this.#router()?.admin.namespaces(MODE_CHANGE_NAMESPACE, (result) => {
      const view = result.ok ? result.value[0] : undefined
      if (view === undefined || this.#stopped) return
      const { mode } = view.namespace
      const other = mode === 'strong' ? 'eventual' : 'strong'
      const revert = view.operation !== undefined && this.#random.below(3) === 0
      if (view.operation === undefined || revert) {
        this.#router()?.admin.setNamespaceMode(
          MODE_CHANGE_NAMESPACE,
          revert ? mode : other,
          () => {},
        )
      }
    })
  }

  /** Starts the final read once no mode change is in progress. */
  #pollStatus(): void {
    if (this.#polling) return
    this.#polling = true
    this.#schedule(RETRY_US * 12, () => {
      this.#polling = false
    })
    this.#router()?.admin.namespaces(MODE_CHANGE_NAMESPACE, (result) => {
      const view = result.ok ? result.value[0] : undefined
      this.#lastStatus = view?.operation ?? view?.namespace.mode
      if (view !== undefined && view.operation === undefined) this.#readAll(view.namespace.mode)
    })
  }

  #readAll(mode: NamespaceMode): void {
    const router = this.#router()
    const { scheduler } = this.#world
    const invokeUs = scheduler.nowUs
    const keys = this.#keys.map(bytesOf)
    const done: Parameters<FlareRouter['rawGet']>[2] = (result) => {
      if (!result.ok || this.#finalReads !== undefined) return
      const rows = new Map(result.value.map(toObservedRow).map((row) => [row.key, row]))
      // Replicas have converged, so the result is checked as a strong read in either mode.
      this.#finalReads = this.#keys.map((key) => ({
        type: 'read',
        client: 'final read',
        key,
        mode: 'strong',
        invokeUs,
        returnUs: scheduler.nowUs,
        row: rows.get(key),
      }))
    }
    if (mode === 'strong') router?.get(MODE_CHANGE_NAMESPACE, keys, undefined, done)
    else if (divergentRegions(this.#world).length === 0)
      router?.rawGet(MODE_CHANGE_NAMESPACE, keys, done)
  }

  #schedule(delayUs: number, run: () => void): void {
    this.#world.scheduler.after(delayUs, { node: '', kind: 'turning' }, run)
  }
}
