/**
 * The actor of one region peer. It recovers from disk, runs the peer, and destroys it after a
 * removal or a merge. While it is not running, it drops Raft messages and rejects requests.
 */

import { must } from '../../../base/assert.ts'
import type { PeerId } from '../../../base/ids.ts'
import { VERSION_0_6 } from '../../../base/versions.ts'
import { VersionCacheBudget } from '../../../core/flaredb/region/evaluate/version-cache.ts'
import { Pacer } from '../../../core/flaredb/region/pacer.ts'
import { ScanCacheBudget } from '../../../core/flaredb/region/read/scan-cache-budget.ts'
import type { RegionReplica } from '../../../core/flaredb/region/replica.ts'
import { INITIAL_LOG_INDEX } from '../../../core/flaredb/region/split.ts'
import { type RegionError, type RegionId, regionId } from '../../../core/flaredb/region/types.ts'
import {
  type Actor,
  type ActorDefinition,
  type Context,
  defineBuiltInActor,
  dispatch,
  type Handlers,
  handleAll,
  handleRequests,
  ScopedContext,
} from '../../../runtime/index.ts'
import { hasClusterVersion, type NodeActorDeps } from '../../options.ts'
import { escalateCorruption, type RecoveredRaft, recoverRaft } from '../../raft-peer/log-store.ts'
import type { FlareNodeOptions } from '../options.ts'
import { regionGroup } from '../peer-bootstrap.ts'
import { peerMarkerKey, readPeerMarker } from '../rows/store.ts'
import { absentHandlers, type Coprocessor } from './coprocessor.ts'
import { destroyPeer, resumeDestroy } from './destroy.ts'
import { rejectEventual } from './eventual/replica.ts'
import { forceReplica } from './force.ts'
import { type DestroyReason, isDropped, Peer } from './peer.ts'
import {
  type RegionProtocol,
  regionActor,
  regionAdminProtocol,
  regionClientProtocol,
  regionProtocol,
} from './protocol.ts'
import type { CacheBudgets } from './replica.ts'
import { createScanSlots, type ShardScanSlots } from './scan-slots.ts'
import { planInstall } from './snapshots.ts'
import { inspectRegion } from './status.ts'
import { loadAppliedState, readMeta } from './storage.ts'

export function defineRegion(
  options: FlareNodeOptions,
  nodeDeps: NodeActorDeps,
  coprocessor: Coprocessor,
): ActorDefinition<RegionProtocol> {
  const protocol: RegionProtocol = { ...regionProtocol, ...coprocessor.protocol }
  const recovering = unavailable(coprocessor, { reason: 'not-ready' })
  const destroying = unavailable(coprocessor, { reason: 'not-here' })
  const { region } = must(options.flare, 'a node with regions runs FlareDB')
  const cacheBudgets = {
    versions: new VersionCacheBudget(region.versionCacheBytes),
    scans: new ScanCacheBudget(region.scanCacheBytes),
  }
  const shared = {
    options,
    nodeDeps,
    coprocessor,
    protocol,
    recovering,
    destroying,
    cacheBudgets,
    scanSlots: createScanSlots(),
    pacer: new Pacer(),
    runs: new PeerRuns(),
    maxSessions: region.maxSessions,
  }
  return defineBuiltInActor({
    ...regionActor,
    protocol,
    escalate: escalateCorruption('region'),
    create: (context) => new RegionActor(context, shared),
  })
}

/** Rejects all requests and ignores all other messages. */
function unavailable(coprocessor: Coprocessor, error: RegionError): Handlers<RegionProtocol> {
  return {
    ...absentHandlers(coprocessor, error),
    ...handleAll(regionProtocol, () => {}),
    ...handleRequests({ ...regionClientProtocol, ...regionAdminProtocol }, (_, caller) =>
      caller.rejectNow(error),
    ),
    ...rejectEventual(error),
    'await-hand-over': (_, caller) => caller.replyNow(),
    order: (_, caller) => caller.rejectNow(error.reason),
    'snapshot-offer': (_, caller) => caller.rejectNow('unwanted'),
    'snapshot-chunk': (_, caller) => caller.rejectNow('unwanted'),
  }
}

/** What all regions of a shard share. */
interface Shared {
  readonly options: FlareNodeOptions
  readonly nodeDeps: NodeActorDeps
  readonly coprocessor: Coprocessor
  /** With the coprocessor's messages. */
  readonly protocol: RegionProtocol
  readonly recovering: Handlers<RegionProtocol>
  readonly destroying: Handlers<RegionProtocol>
  readonly cacheBudgets: CacheBudgets
  readonly scanSlots: ShardScanSlots
  readonly pacer: Pacer
  readonly runs: PeerRuns
  readonly maxSessions: number
}

/**
 * Tells a peer by when its earlier runs had ended. For most that is the start of the shard, so
 * peers that start one after another do not each wait out a forgotten promise.
 */
class PeerRuns {
  readonly #started = new Set<RegionId>()
  #firstStartMs: number | undefined

  start(region: RegionId, nowMs: number): number {
    this.#firstStartMs ??= nowMs
    const lastRunMs = this.#started.has(region) ? nowMs : this.#firstStartMs
    this.#started.add(region)
    return lastRunMs
  }

  /** A destroyed peer never runs again. */
  forget(region: RegionId): void {
    this.#started.delete(region)
  }
}

class RegionActor implements Actor<RegionProtocol> {
  handlers: Handlers<RegionProtocol>
  readonly #context: Context<RegionProtocol>
  readonly #id: RegionId
  readonly #shared: Shared
  /** Closing it drops the peer's continuations, so that none can write during the destruction. */
  #peerContext: ScopedContext<RegionProtocol>
  #peer: Peer | undefined
  #running = false

  constructor(context: Context<RegionProtocol>, shared: Shared) {
    const region = regionId(Number(context.self.key))
    this.#context = context
    this.#id = region
    this.#shared = shared
    this.handlers = shared.destroying
    this.#peerContext = new ScopedContext(context, () => this.#afterInput())
    const key = peerMarkerKey(region)
    const marker = readPeerMarker([
      key,
      must(context.read(key), 'a region on disk has a peer marker'),
    ])
    if (marker.alive) this.#recover(marker.peer)
    else {
      const meta = readMeta(region, (row) => context.read(row))
      resumeDestroy(context, {
        region,
        peer: marker.peer,
        descriptor: meta?.descriptor,
        merged: marker.absorbed === true,
        hasSlot: this.#destroySlot(meta?.size),
      })
    }
  }

  inspect(): object {
    return this.#peer === undefined ? {} : inspectRegion(this.#peer)
  }

  #recover(self: PeerId, campaign?: 'campaign' | 'campaignIfFirstCandidate'): void {
    const context = this.#peerContext
    const { options, nodeDeps, coprocessor, cacheBudgets, scanSlots, pacer, runs } = this.#shared
    const lastRunMs = runs.start(this.#id, context.nowMs)
    this.handlers = {
      ...this.#shared.recovering,
      campaign: () => {
        campaign = 'campaign'
      },
      'campaign-in-turn': () => {
        campaign ??= 'campaignIfFirstCandidate'
      },
    }
    this.#load((recovered, state) => {
      const diskStats = () => nodeDeps.disk()
      const isNew = recovered.hardState.term <= INITIAL_LOG_INDEX
      const leases = { lastRunMs: isNew ? -Infinity : lastRunMs }
      const peer = new Peer(
        {
          context,
          options,
          self,
          recovered,
          state,
          diskStats,
          cacheBudgets,
          scanSlots,
          pacer,
          leases,
          hasClusterVersion: (version) => hasClusterVersion(nodeDeps, version),
          isUpgraded: () => nodeDeps.versions().disk >= VERSION_0_6,
        },
        coprocessor,
      )
      this.#run(peer)
      if (campaign !== undefined) peer.replica.raftPeer[campaign]()
    })
  }

  #load(onLoaded: (recovered: RecoveredRaft, state: RegionReplica) => void): void {
    const context = this.#peerContext
    const planResumedInstall = () => {
      context.mark('region.install-resumed')
      return planInstall(context, this.#id, this.#shared.options)
    }
    recoverRaft(context, regionGroup(this.#id), planResumedInstall, (recovered) =>
      loadAppliedState(context, this.#id, this.#shared.maxSessions, (state) =>
        onLoaded(recovered, state),
      ),
    )
  }

  #run(peer: Peer): void {
    this.#peer = peer
    this.#running = true
    this.handlers = handleAll(this.#shared.protocol, (message, sender) => {
      dispatch(peer.handlers, message, sender)
      this.#afterInput()
    })
    peer.start()
  }

  #afterInput(): void {
    const peer = this.#peer
    if (peer === undefined || !this.#running) return
    peer.afterInput()
    const reason = peer.destroyReason
    if (reason !== undefined) this.#stop(peer, reason)
    else if (peer.forced !== undefined) this.#force(peer, peer.forced)
  }

  /** Stops the peer, rewrites its state, and starts it again as the region's only voter. */
  #force(peer: Peer, { order, caller }: NonNullable<Peer['forced']>): void {
    const context = this.#context
    const { self, descriptor } = peer.replica
    this.#running = false
    peer.stop()
    this.#peerContext.close()
    this.#peerContext = new ScopedContext(context, () => this.#afterInput())
    this.#peer = undefined
    this.handlers = this.#shared.recovering
    const onForced = (): void => {
      const before = descriptor.peers.map(({ store }) => store)
      context.log.warn({ region: this.#id, before }, 'region forced onto its surviving replica')
      caller.reply()
      this.#recover(self, 'campaign')
    }
    // The new log base must not become durable before the rows of the entries that it replaces.
    context.whenAllDurable(() =>
      this.#load((recovered, state) => forceReplica(context, order, recovered, state, onForced)),
    )
  }

  /** A removed eventual replica first hands off the rows that the remaining ones may lack. */
  #stop(peer: Peer, reason: DestroyReason): void {
    if (reason !== 'merged') {
      this.#context.log.info(
        { region: this.#id, peer: peer.replica.self },
        'destroying a removed peer',
      )
      this.#context.mark('region.peer-removed')
    }
    this.#running = false
    peer.stop()
    const destroy = () => this.#destroy(peer, reason === 'merged')
    this.handlers = {
      ...this.#shared.destroying,
      removed: ({ descriptor }) => {
        if (isDropped(descriptor)) destroy()
      },
    }
    if (reason !== 'removed' || !peer.eventual?.handOffAll(destroy)) destroy()
  }

  #destroy({ replica }: Peer, merged: boolean): void {
    this.#peerContext.close()
    this.#peer = undefined
    this.handlers = this.#shared.destroying
    const { self: peer, descriptor } = replica
    const forget = () => this.#shared.runs.forget(this.#id)
    const hasSlot = this.#destroySlot(replica.size)
    destroyPeer(this.#context, { region: this.#id, peer, descriptor, merged, hasSlot }, forget)
  }

  #destroySlot(size = { rows: 0, bytes: 0 }): () => boolean {
    return () => this.#shared.scanSlots.destroy.use({ id: this.#id, size }, this.#context.nowMs)
  }
}
