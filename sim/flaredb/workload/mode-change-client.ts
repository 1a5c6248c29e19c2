/**
 * A client of a namespace that changes its mode: it calls as the mode wants that it believes in, and believes the other
 * one once it is refused by name. An answer that does not come in time leaves the call open.
 */

import type { Outcome, Problem } from '../../../src/api/flaredb/router/outcome.ts'
import { RequestTrace } from '../../../src/api/flaredb/router/request-trace.ts'
import type { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import { EMPTY } from '../../../src/base/bytes.ts'
import {
  type FoundRow,
  type NamespaceMode,
  timestamp,
} from '../../../src/core/flaredb/region/types.ts'
import type { Kernel } from '../../engine/world/scheduler.ts'
import type { Stream } from '../../engine/world/random.ts'
import { bytesOf } from '../../chainfire/workload/requests.ts'
import { seen } from './client-context.ts'
import type { TurningCall, TurningRead, TurningWrite } from './turning-history.ts'

export const TURNING_NAMESPACE = 'turning'
const PATIENCE_US = 9_000_000
const CALL_MS = 5000

export interface TurningPlace {
  readonly kernel: Kernel
  readonly calls: TurningCall[]
  readonly keys: readonly string[]
  readonly paceUs: number
  enter(): FlareRouter | undefined
  mayCall(): boolean
}

/** Of a story: how often regions were asked for one call. */
interface Told {
  readonly asked: number
}

export class TurningClient {
  readonly #place: TurningPlace
  readonly #random: Stream
  readonly #name: string
  readonly #known = new Map<string, bigint>()
  #mode: NamespaceMode = 'eventual'
  #call: TurningCall | undefined
  #made = 0
  finished = false

  constructor(place: TurningPlace, random: Stream, number: number) {
    this.#place = place
    this.#random = random
    this.#name = `t${number}`
  }

  start(): void {
    this.#later(this.#random.below(50_000))
  }

  #next(): void {
    const calls = this.#place.enter()
    if (calls === undefined) this.#later(200_000)
    else if (!this.#place.mayCall()) this.finished = true
    else if (this.#random.below(3) === 0) this.#read(calls)
    else this.#write(calls)
  }

  #write(calls: FlareRouter): void {
    const key = this.#random.pick(this.#place.keys)
    const mode = this.#mode
    const value = this.#random.below(5) === 0 ? undefined : `${this.#name}.${++this.#made}`
    const compares = mode === 'strong' && this.#random.below(2) === 0
    const expect = compares ? (this.#known.get(key) ?? 0n) : undefined
    const call: TurningWrite = {
      type: 'write',
      value,
      expect,
      fate: 'open',
      version: 0n,
      ...this.#begun(key, mode),
    }
    this.#begin(call)
    const op = {
      key: bytesOf(key),
      action: value === undefined ? ('delete' as const) : ('put' as const),
      value: value === undefined ? EMPTY : bytesOf(value),
      ttlMs: 0,
    }
    const story = new RequestTrace()
    const own = calls.within(CALL_MS, story)
    if (mode === 'strong') this.#strong(own, call, op)
    else {
      const batch = { ops: [op], after: undefined, checkExisting: false }
      own.rawBatch(TURNING_NAMESPACE, batch, (told) => {
        const outcome = told.ok ? told.value[0]?.outcome : undefined
        if (outcome?.type === 'written') {
          const { asked } = story.fields() as Told
          this.#done(call, outcome.version, asked > 1)
        } else this.#failed(call, told.ok ? outcome?.problem : told.problem)
      })
    }
  }

  #strong(
    calls: FlareRouter,
    call: TurningWrite,
    op: {
      readonly key: Uint8Array
      readonly action: 'put' | 'delete'
      readonly value: Uint8Array
      readonly ttlMs: number
    },
  ): void {
    const expect = call.expect === undefined ? undefined : timestamp(call.expect)
    calls.write(TURNING_NAMESPACE, { ...op, expect }, undefined, (told) => {
      if (!told.ok) this.#failed(call, told.problem)
      else if (told.value.type === 'written') this.#done(call, told.value.version, false)
      else {
        this.#known.set(call.key, told.value.versions[0] ?? 0n)
        this.#failed(call, undefined)
      }
    })
  }

  #read(calls: FlareRouter): void {
    const key = this.#random.pick(this.#place.keys)
    const call: TurningRead = { type: 'read', row: undefined, ...this.#begun(key, this.#mode) }
    this.#begin(call)
    const done = (told: Outcome<readonly FoundRow[]>): void => {
      if (this.#call !== call) return
      if (!told.ok) {
        this.#turn(told.problem)
        // It tells nothing.
        this.#place.calls.splice(this.#place.calls.indexOf(call), 1)
      } else {
        const [row] = told.value
        call.row = row && seen(row)
        this.#known.set(key, row?.version ?? 0n)
      }
      this.#end(call)
    }
    const own = calls.within(CALL_MS)
    if (call.mode === 'strong') own.get(TURNING_NAMESPACE, [bytesOf(key)], undefined, done)
    else own.rawGet(TURNING_NAMESPACE, [bytesOf(key)], done)
  }

  #done(call: TurningWrite, version: bigint, twice: boolean): void {
    if (this.#call !== call) return
    call.fate = twice ? 'twice' : 'done'
    call.version = version
    this.#known.set(call.key, version)
    this.#end(call)
  }

  #failed(call: TurningWrite, problem: Problem | undefined): void {
    if (this.#call !== call) return
    this.#turn(problem)
    call.fate = problem?.reason === 'undetermined' ? 'open' : 'not-done'
    this.#end(call)
  }

  #turn(problem: Problem | undefined): void {
    if (problem?.reason === 'namespace-mode') {
      this.#mode = this.#mode === 'strong' ? 'eventual' : 'strong'
    }
  }

  #begun(key: string, mode: NamespaceMode) {
    const invokeUs = this.#place.kernel.nowUs
    return { client: this.#name, key, mode, invokeUs, returnUs: undefined }
  }

  #begin(call: TurningCall): void {
    this.#call = call
    this.#place.calls.push(call)
    this.#place.kernel.after(PATIENCE_US, { node: this.#name, kind: 'client' }, () => {
      if (this.#call !== call) return
      this.#call = undefined
      this.#next()
    })
  }

  #end(call: TurningCall): void {
    call.returnUs = this.#place.kernel.nowUs
    this.#call = undefined
    this.#later(this.#random.tailed(0, this.#place.paceUs * 16))
  }

  #later(delayUs: number): void {
    this.#place.kernel.after(delayUs, { node: this.#name, kind: 'client' }, () => this.#next())
  }
}
