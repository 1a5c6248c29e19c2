/**
 * A merge target's access to the source peer on the same store, which may run on another shard. The
 * target can read the source from disk because every source peer was durably sealed before
 * CommitMerge was proposed.
 */

import { must } from '../../../base/assert.ts'
import { sameEpoch } from '../../../core/flaredb/region/descriptor.ts'
import type { ReplicaMeta } from '../../../core/flaredb/region/replica-state.ts'
import type { RegionDescriptor } from '../../../core/flaredb/region/types.ts'
import type { Context } from '../../../runtime/index.ts'
import type { StoreOp } from '../../../storage/store.ts'
import type { NodeActorOptions } from '../../options.ts'
import { ownPeer } from '../peer-bootstrap.ts'
import { peerMarkerOp } from '../rows/store.ts'
import type { Replica } from './replica.ts'
import { readMeta } from './storage.ts'

const ASK_TIMEOUT_MS = 3000

/** Returns the source's metadata, if it is still on this disk and sealed under `source`'s epoch. */
export function readSealedSource(
  context: Pick<Context, 'read'>,
  source: RegionDescriptor,
): ReplicaMeta | undefined {
  const meta = readMeta(source.id, (key) => context.read(key))
  const matches = meta?.mergeTarget !== undefined && sameEpoch(meta.descriptor.epoch, source.epoch)
  return matches ? meta : undefined
}

/** The source's tombstone. It records that the source's data now belongs to the target. */
export function sourceTombstoneOp(source: RegionDescriptor, options: NodeActorOptions): StoreOp {
  const { peer } = must(ownPeer(source, options), 'source and target are on the same stores')
  return peerMarkerOp({ region: source.id, peer, alive: false, absorbed: true })
}

/** Once a merge is durable, has the store destroy the source peer. Retries until it is gone. */
export class SourceCleanup {
  readonly #replica: Replica
  #waiting = false
  #inFlight = false

  constructor(replica: Replica) {
    this.#replica = replica
  }

  get waiting(): boolean {
    return this.#waiting
  }

  /** Call it whenever a source may be left: after a merge, a snapshot or a restart. */
  start(): void {
    this.#waiting = true
    this.#replica.mergeUnregistered = true
  }

  /** Call it after each apply and on each tick. */
  advance(): void {
    if (!this.#waiting || this.#inFlight) return
    const { context, state } = this.#replica
    const { mergedSource } = state
    this.#waiting =
      mergedSource !== undefined && readSealedSource(context, mergedSource) !== undefined
    if (!this.#waiting) {
      this.#replica.mergeUnregistered = false
      return
    }
    this.#inFlight = true
    context.whenAllDurable(() => this.#register())
  }

  #register(): void {
    const { context, store, id, state } = this.#replica
    if (state.mergedSource === undefined) return
    const request = { kind: 'merge', target: id, source: state.mergedSource.id } as const
    context.ask(store, request, { timeoutMs: ASK_TIMEOUT_MS }, (result) => {
      this.#inFlight = false
      if (result.ok || result.reason === 'rejected') this.#replica.mergeUnregistered = false
    })
  }
}
