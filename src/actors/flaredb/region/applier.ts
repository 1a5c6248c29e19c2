/**
 * Committed entries into the replicated state: one slice at a time, rows lazily behind, answers at once. What an
 * entry wrote and the applied index that counts it go to disk together, and so does all that a split or a merge makes.
 * Before an entry that takes in another region it pauses until that one's state is read.
 */

import { must } from '../../../base/assert.ts'
import { decodeConfiguration } from '../../../core/raft/configuration.ts'
import type { Entry } from '../../../core/raft/types.ts'
import type { AppliedEntry, SealedState, StructureChange } from '../../../core/region/applied.ts'
import type { RegionDescriptor, Timestamp } from '../../../core/region/types.ts'
import type { Context } from '../../../runtime/actor.ts'
import { regionOp, replicaOps } from '../../../storage/region-rows.ts'
import type { Row, StoreOp } from '../../../storage/store.ts'
import { decodeRegionEntry } from '../../../wire/region-entry.ts'
import { reportingFailure } from '../../raft-host/apply-failure.ts'
import { ABSORB_TAG, Absorption } from './absorption.ts'
import { type Replica, regionGroup } from './replica.ts'

export interface ApplierHooks {
  /** What became of an entry: whoever waits for it here is told. */
  outcome(entry: Entry, outcome: AppliedEntry['outcome'], context: Context): void
  /** Range or peers changed. What it gives goes to disk with all that was applied. */
  structure(change: StructureChange, context: Context): readonly StoreOp[]
  /** Versions up to this timestamp are to be hashed. */
  digest(index: number, at: Timestamp): void
}

export class Applier {
  readonly #replica: Replica
  readonly #hooks: ApplierHooks
  #paused: { readonly rest: readonly Entry[]; readonly absorption: Absorption } | undefined

  constructor(replica: Replica, hooks: ApplierHooks) {
    this.#replica = replica
    this.#hooks = hooks
  }

  apply(entries: readonly Entry[], context: Context): void {
    this.#reporting(entries, context, () => this.#apply(entries, undefined, context))
  }

  ownsTag(tag: string): boolean {
    return tag === ABSORB_TAG
  }

  /** Rows of a source. True once it is all here, and what had to wait for it is applied. */
  page(rows: readonly Row[], more: boolean, context: Context): boolean {
    const paused = must(this.#paused, 'only a pause reads')
    const source = paused.absorption.page(rows, more, context)
    if (source === undefined) return false
    this.#paused = undefined
    this.#reporting(paused.rest, context, () => this.#apply(paused.rest, source, context))
    return true
  }

  #reporting(entries: readonly Entry[], context: Context, apply: () => void): void {
    reportingFailure(regionGroup(this.#replica.id), entries, context, apply)
  }

  /** `source`: of the first entry. */
  #apply(entries: readonly Entry[], source: SealedState | undefined, context: Context): void {
    const { keys, data, state } = this.#replica
    const ops: StoreOp[] = []
    let done = 0
    for (const entry of entries) {
      const applied = this.#one(entry, done === 0 ? source : undefined)
      if ('absorbs' in applied) {
        const absorption = new Absorption(applied.absorbs, context)
        this.#paused = { rest: entries.slice(done), absorption }
        context.mark('region.absorbing')
        break
      }
      done += 1
      for (const write of applied.writes) ops.push(regionOp(data, write))
      this.#replica.ring?.add(applied.writes)
      if (applied.structure !== undefined) {
        for (const op of this.#hooks.structure(applied.structure, context)) ops.push(op)
      }
      if (entry.kind === 'data') this.#hooks.outcome(entry, applied.outcome, context)
    }
    const last = entries[done - 1]
    if (last === undefined) return
    for (const op of replicaOps(keys, state.takeChanges())) ops.push(op)
    context.writeLazily(ops)
    this.#replica.raft.step({ type: 'applied', index: last.index })
  }

  #one(entry: Entry, source: SealedState | undefined): AppliedEntry | Pause {
    const { state } = this.#replica
    switch (entry.kind) {
      case 'data':
        return this.#data(entry, source)
      case 'config':
        return state.configured(entry, decodeConfiguration(entry.data))
      case 'noop':
        state.skip(entry)
        return NOTHING
    }
  }

  #data(entry: Entry, source: SealedState | undefined): AppliedEntry | Pause {
    const { state } = this.#replica
    const said = decodeRegionEntry(entry.data)
    if (said.type === 'commit-merge' && source === undefined && state.absorbs(said)) {
      return { absorbs: said.source }
    }
    const applied = state.apply(entry, said, source)
    if (said.type === 'digest' && applied.outcome === 'done') {
      this.#hooks.digest(entry.index, said.at)
    }
    return applied
  }
}

/** The entry takes a source in, whose state has to be read first. */
interface Pause {
  readonly absorbs: RegionDescriptor
}

const NOTHING: AppliedEntry = { outcome: 'done', writes: [], structure: undefined }
