/**
 * A client of an eventual namespace: puts, deletes, batches and reads, each through whatever node is up, on a
 * connection of its own. An answer that does not come in time leaves the call open.
 */

import type { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import { EMPTY } from '../../../src/base/bytes.ts'
import { timestamp } from '../../../src/core/flaredb/region/types.ts'
import type { Kernel } from '../../engine/world/scheduler.ts'
import type { Stream } from '../../engine/world/random.ts'
import { bytesOf } from '../../chainfire/workload/requests.ts'
import { seen } from './client-context.ts'
import type { EventualCall, EventualReadCall, EventualWriteCall } from './eventual-history.ts'

export const EVENTUAL_NAMESPACE = 'loose'
const PATIENCE_US = 9_000_000
const BATCH_MAX = 8

export interface EventualPlace {
  readonly kernel: Kernel
  readonly calls: EventualCall[]
  readonly keys: readonly string[]
  readonly paceUs: number
  enter(): FlareRouter | undefined
  mayCall(): boolean
}

export class EventualClient {
  readonly #place: EventualPlace
  readonly #random: Stream
  readonly #name: string
  readonly #known = new Map<string, bigint>()
  #call: EventualCall | undefined
  #made = 0
  finished = false

  constructor(place: EventualPlace, random: Stream, number: number) {
    this.#place = place
    this.#random = random
    this.#name = `e${number}`
  }

  start(): void {
    this.#later(this.#random.below(50_000))
  }

  #next(): void {
    const calls = this.#place.enter()
    if (calls === undefined) this.#later(200_000)
    else if (!this.#place.mayCall()) this.finished = true
    else if (this.#random.below(4) === 0) this.#read(calls)
    else this.#write(calls)
  }

  #write(calls: FlareRouter): void {
    const count = this.#random.below(3) === 0 ? this.#random.between(2, BATCH_MAX) : 1
    const keys = [
      ...new Set(Array.from({ length: count }, () => this.#random.pick(this.#place.keys))),
    ]
    const ops = keys.map((key) => ({
      key,
      value: this.#random.below(5) === 0 ? undefined : `${this.#name}.${++this.#made}`,
    }))
    const read = keys.map((key) => this.#known.get(key) ?? 0n)
    const after = this.#random.below(2) === 0 ? undefined : highest(read)
    const call: EventualWriteCall = { type: 'write', ops, after, parts: [], ...this.#begun() }
    this.#begin(call)
    const sent = ops.map(({ key, value }) => ({
      key: bytesOf(key),
      action: value === undefined ? ('delete' as const) : ('put' as const),
      value: value === undefined ? EMPTY : bytesOf(value.padEnd(60)),
      ttlMs: 0,
    }))
    const batch = {
      ops: sent,
      after: after === undefined ? undefined : timestamp(after),
      checkExisting: false,
    }
    calls.rawBatch(EVENTUAL_NAMESPACE, batch, (told) => {
      if (this.#call !== call) return
      for (const part of told.ok ? told.value : []) {
        if (part.outcome.type !== 'written') continue
        const { version } = part.outcome
        call.parts.push({ ops: part.ops, version })
        for (const at of part.ops) this.#known.set(keys[at] as string, version)
      }
      this.#end(call)
    })
  }

  #read(calls: FlareRouter): void {
    const keys = this.#random.subset(this.#place.keys)
    const call: EventualReadCall = { type: 'read', rows: undefined, ...this.#begun() }
    this.#begin(call)
    calls.rawGet(EVENTUAL_NAMESPACE, keys.map(bytesOf), (told) => {
      if (this.#call !== call) return
      if (told.ok) {
        call.rows = told.value.map(seen)
        for (const { key, version } of call.rows) this.#known.set(key, version)
      }
      this.#end(call)
    })
  }

  #begun(): Pick<EventualCall, 'client' | 'invokeUs' | 'returnUs'> {
    return { client: this.#name, invokeUs: this.#place.kernel.nowUs, returnUs: undefined }
  }

  #begin(call: EventualCall): void {
    this.#call = call
    this.#place.calls.push(call)
    this.#place.kernel.after(PATIENCE_US, { node: this.#name, kind: 'client' }, () => {
      if (this.#call !== call) return
      this.#call = undefined
      this.#next()
    })
  }

  #end(call: EventualCall): void {
    call.returnUs = this.#place.kernel.nowUs
    this.#call = undefined
    this.#later(this.#random.tailed(0, this.#place.paceUs * 16))
  }

  #later(delayUs: number): void {
    this.#place.kernel.after(delayUs, { node: this.#name, kind: 'client' }, () => this.#next())
  }
}

function highest(values: readonly bigint[]): bigint {
  let most = 0n
  for (const value of values) if (value > most) most = value
  return most
}
