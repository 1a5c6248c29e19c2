/** FlareDB with promises, for the doors. */

import type { Outside } from '../../../runtime/outside.ts'
import type { AdminCalls } from './admin-calls.ts'
import type { Flare } from './flare.ts'
import { FlareCalls, type FlareCallsOptions } from './flare-calls.ts'
import type { Done, Outcome } from './outcome.ts'
import type { Story } from './story.ts'

type Args<Name extends keyof Calls, Calls = FlareCalls> = Calls[Name] extends (
  ...args: [...infer A, Done<infer _>]
) => void
  ? A
  : never

export const flareFace = (outside: Outside, options: FlareCallsOptions): Flare =>
  new Face(FlareCalls.over(outside, options))

class Face implements Flare {
  readonly #calls: FlareCalls

  constructor(calls: FlareCalls) {
    this.#calls = calls
  }

  within(timeoutMs: number, story?: Story): Flare {
    return new Face(this.#calls.within(timeoutMs, story))
  }

  get(...args: Args<'get'>) {
    return promise<ReturnOf<'get'>>((done) => this.#calls.get(...args, done))
  }

  scan(...args: Args<'scan'>) {
    return promise<ReturnOf<'scan'>>((done) => this.#calls.scan(...args, done))
  }

  checksum(...args: Args<'checksum'>) {
    return promise<ReturnOf<'checksum'>>((done) => this.#calls.checksum(...args, done))
  }

  write(...args: Args<'write'>) {
    return promise<ReturnOf<'write'>>((done) => this.#calls.write(...args, done))
  }

  batch(...args: Args<'batch'>) {
    return promise<ReturnOf<'batch'>>((done) => this.#calls.batch(...args, done))
  }

  deleteRange(...args: Args<'deleteRange'>) {
    return promise<ReturnOf<'deleteRange'>>((done) => this.#calls.deleteRange(...args, done))
  }

  commit(...args: Args<'commit'>) {
    return promise<ReturnOf<'commit'>>((done) => this.#calls.commit(...args, done))
  }

  rawGet(...args: Args<'rawGet'>) {
    return promise<ReturnOf<'rawGet'>>((done) => this.#calls.rawGet(...args, done))
  }

  rawScan(...args: Args<'rawScan'>) {
    return promise<ReturnOf<'rawScan'>>((done) => this.#calls.rawScan(...args, done))
  }

  rawBatch(...args: Args<'rawBatch'>) {
    return promise<ReturnOf<'rawBatch'>>((done) => this.#calls.rawBatch(...args, done))
  }

  watch(...args: Parameters<Flare['watch']>) {
    return this.#calls.watch(...args)
  }

  stamps(...args: Args<'stamps'>) {
    return promise<ReturnOf<'stamps'>>((done) => this.#calls.stamps(...args, done))
  }

  namespaces(...args: Args<'namespaces', AdminCalls>) {
    return promise<ReturnOf<'namespaces', AdminCalls>>((done) =>
      this.#calls.admin.namespaces(...args, done),
    )
  }

  createNamespace(...args: Args<'createNamespace', AdminCalls>) {
    return promise<ReturnOf<'createNamespace', AdminCalls>>((done) =>
      this.#calls.admin.createNamespace(...args, done),
    )
  }

  limitNamespace(...args: Args<'limitNamespace', AdminCalls>) {
    return promise<ReturnOf<'limitNamespace', AdminCalls>>((done) =>
      this.#calls.admin.limitNamespace(...args, done),
    )
  }

  turnNamespace(...args: Args<'turnNamespace', AdminCalls>) {
    return promise<ReturnOf<'turnNamespace', AdminCalls>>((done) =>
      this.#calls.admin.turnNamespace(...args, done),
    )
  }

  dropNamespace(...args: Args<'dropNamespace', AdminCalls>) {
    return promise<ReturnOf<'dropNamespace', AdminCalls>>((done) =>
      this.#calls.admin.dropNamespace(...args, done),
    )
  }

  regions(...args: Args<'regions', AdminCalls>) {
    return promise<ReturnOf<'regions', AdminCalls>>((done) =>
      this.#calls.admin.regions(...args, done),
    )
  }

  actOnRegion(...args: Args<'actOnRegion', AdminCalls>) {
    return promise<ReturnOf<'actOnRegion', AdminCalls>>((done) =>
      this.#calls.admin.actOnRegion(...args, done),
    )
  }

  explain(...args: Args<'explain', AdminCalls>) {
    return promise<ReturnOf<'explain', AdminCalls>>((done) =>
      this.#calls.admin.explain(...args, done),
    )
  }

  digest(...args: Args<'digest', AdminCalls>) {
    return promise<ReturnOf<'digest', AdminCalls>>((done) =>
      this.#calls.admin.digest(...args, done),
    )
  }

  stores(...args: Args<'stores', AdminCalls>) {
    return promise<ReturnOf<'stores', AdminCalls>>((done) =>
      this.#calls.admin.stores(...args, done),
    )
  }

  setStore(...args: Args<'setStore', AdminCalls>) {
    return promise<ReturnOf<'setStore', AdminCalls>>((done) =>
      this.#calls.admin.setStore(...args, done),
    )
  }
}

type ReturnOf<Name extends keyof Calls, Calls = FlareCalls> = Calls[Name] extends (
  ...args: [...infer _, Done<infer T>]
) => void
  ? T
  : never

const promise = <T>(call: (done: Done<T>) => void): Promise<Outcome<T>> => new Promise(call)
