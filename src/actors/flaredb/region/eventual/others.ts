/**
 * The other replicas as this one knows them: who has all that is here, who may lack something and since when, and with
 * whom to compare next.
 */

import type { NodeName, PeerId } from '../../../../base/ids.ts'
import {
  ROUND_AGAIN_MS,
  ROUND_AGAIN_MS_MAX,
  ROUND_MS,
  ROUND_SPREAD_MS,
} from '../../../../core/eventual/limits.ts'
import type { PeerLag, ReplicaWord } from '../../../../core/eventual/types.ts'
import type { Context } from '../../../../runtime/actor.ts'
import type { Replica } from '../replica.ts'
import type { Shelf } from './shelf.ts'

/** When a comparison began, on both sides. */
export interface Beginning {
  readonly atMs: number
  /** The lower of both clocks: what either stamps later lies above. */
  readonly clockMs: number
  readonly writes: number
  readonly theirs: ReplicaWord
  /** The epoch of the mode in which both were sealed by then; 0: they were not. */
  readonly sealed: number
}

export interface Other {
  readonly peer: PeerId
  readonly store: NodeName
  /** It said so. */
  synced: boolean
  /** It may lack what was written since, here or by whoever is gone; undefined: only what waits for it. */
  behindMs: number | undefined
  /** When to compare with it. */
  dueMs: number
  failures: number
  /** Clocks when the last whole comparison began; 0: there was none in this life. */
  contactMs: number
  /** The epoch of the mode in which both were sealed before a whole comparison began: what it had is here. */
  sealed: number
  /** How both stood then. */
  whole: Beginning | undefined
  /** What this one answered to its last beginning. */
  answered: Beginning | undefined
}

export class Others {
  readonly #replica: Replica
  readonly #shelf: Shelf
  #all: readonly Other[] = []

  constructor(replica: Replica, shelf: Shelf) {
    this.#replica = replica
    this.#shelf = shelf
  }

  get all(): readonly Other[] {
    return this.#all
  }

  /** Peers are those of the descriptor. A new one is compared with. */
  register(context: Context): void {
    const { descriptor, self } = this.#replica
    const { outbox } = this.#shelf
    const known = new Map(this.#all.map((other) => [other.peer, other]))
    this.#all = descriptor.peers
      .filter(({ peer }) => peer !== self)
      .map(({ peer, store }) => known.get(peer) ?? stranger(peer, store, context))
    for (const { peer } of this.#all) outbox.join(peer)
    for (const peer of outbox.peers()) if (!this.find(peer)) outbox.leave(peer)
    this.#tellContacts()
  }

  find(peer: number): Other | undefined {
    return this.#all.find((other) => other.peer === peer)
  }

  at(store: NodeName): Other | undefined {
    return this.#all.find((other) => other.store === store)
  }

  /** Rows got lost on their way to it, or may have. */
  behind(other: Other, context: Context): void {
    this.#shelf.outbox.lost(other.peer)
    other.behindMs ??= context.nowMs
    other.dueMs = Math.min(other.dueMs, context.nowMs + pause(other, context))
  }

  soon(other: Other, context: Context): void {
    other.dueMs = Math.min(other.dueMs, context.nowMs + spread(context))
  }

  /** What lies here may be new to all of them. */
  allBehind(context: Context): void {
    for (const other of this.#all) this.behind(other, context)
  }

  /** With whom to compare now. */
  due({ nowMs }: Context): Other | undefined {
    let due: Other | undefined
    for (const other of this.#all) {
      if (other.dueMs <= nowMs && (due === undefined || other.dueMs < due.dueMs)) due = other
    }
    return due
  }

  nextDueMs(): number | undefined {
    if (this.#all.length === 0) return undefined
    return Math.min(...this.#all.map(({ dueMs }) => dueMs))
  }

  /** Neither has written since the last whole comparison. */
  unchanged({ whole }: Other, theirs: ReplicaWord): boolean {
    if (whole === undefined) return false
    const { life, writes } = whole.theirs
    return whole.writes === this.#shelf.writes && life === theirs.life && writes === theirs.writes
  }

  /** All that either had when it began is now at both. */
  whole(other: Other, beginning: Beginning, context: Context): void {
    const { theirs, atMs, clockMs } = beginning
    other.failures = 0
    other.synced = theirs.synced || this.#shelf.synced
    other.contactMs = clockMs
    other.whole = beginning
    if (beginning.sealed !== 0) other.sealed = beginning.sealed
    if (other.behindMs !== undefined && other.behindMs <= atMs) other.behindMs = undefined
    const late = other.behindMs !== undefined
    other.dueMs = context.nowMs + (late ? pause(other, context) : ROUND_MS + spread(context))
    this.#tellContacts()
  }

  failed(other: Other, context: Context): void {
    other.failures += 1
    other.behindMs ??= context.nowMs
    other.dueMs = context.nowMs + pause(other, context)
  }

  hasAll({ peer, behindMs }: Other): boolean {
    return behindMs === undefined && this.#shelf.outbox.oldestMs(peer) === undefined
  }

  lags(nowMs: number): readonly PeerLag[] {
    return this.#all.map((other) => {
      const { peer, synced } = other
      return { peer, lagMs: this.#lagMs(other, nowMs), synced }
    })
  }

  /** The greatest. */
  lagMs(nowMs: number): number {
    let most = 0
    for (const other of this.#all) most = Math.max(most, this.#lagMs(other, nowMs))
    return most
  }

  #lagMs({ peer, behindMs }: Other, nowMs: number): number {
    const waiting = this.#shelf.outbox.oldestMs(peer) ?? nowMs
    return Math.round(Math.max(0, nowMs - Math.min(behindMs ?? nowMs, waiting)))
  }

  #tellContacts(): void {
    this.#shelf.contacts = this.#all.map(({ contactMs }) => contactMs)
  }
}

const stranger = (peer: PeerId, store: NodeName, context: Context): Other => ({
  peer,
  store,
  synced: false,
  behindMs: context.nowMs,
  dueMs: context.nowMs + spread(context),
  failures: 0,
  contactMs: 0,
  sealed: 0,
  whole: undefined,
  answered: undefined,
})

const spread = (context: Context): number => context.random(ROUND_SPREAD_MS)

/** Longer with each failure, and never the same for two. */
function pause({ failures }: Other, context: Context): number {
  if (failures === 0) return spread(context) >> 2
  const ms = Math.min(ROUND_AGAIN_MS_MAX, ROUND_AGAIN_MS * 2 ** Math.min(failures - 1, 10))
  return (ms >> 1) + context.random(ms)
}
