/**
 * Creates, configures and drops namespaces, bootstraps their first region, and reports their usage.
 */

import type { NodeName } from '../../../base/ids.ts'
import { VERSION_0_6 } from '../../../base/versions.ts'
import { modeOf } from '../../../core/flaredb/eventual/types.ts'
import { pickStores } from '../../../core/flaredb/placement/cluster-view.ts'
import { describeLackOfRoom, requestMode } from '../../../core/flaredb/placement/mode-change.ts'
import {
  createNamespace,
  DEFAULT_NAMESPACE,
  dropNamespace,
  isNamespaceName,
  listNamespaces,
  NAMESPACE_NAME_RULE,
  usageOf,
} from '../../../core/flaredb/placement/namespaces.ts'
import type { NamespaceRecord, StoreRecord } from '../../../core/flaredb/placement/records.ts'
import { RESERVED_NAMESPACE } from '../../../core/flaredb/region/reserved-namespace.ts'
import { COUNTERS, physicalMs } from '../../../core/flaredb/region/timestamps.ts'
import type {
  Namespace,
  NamespaceMode,
  RegionDescriptor,
  RegionId,
} from '../../../core/flaredb/region/types.ts'
import type { Handlers } from '../../../runtime/index.ts'
import { hasClusterVersion } from '../../options.ts'
import { storeActor } from '../store/protocol.ts'
import { Drops } from './drops.ts'
import {
  type AnyCaller,
  type DriverCaller,
  type DriverRequest,
  type LeaderState,
  reject,
  rejectNotLeader,
} from './leader-state.ts'
import type { ModeChanges } from './mode-changes.ts'
import type { DriverRequests } from './protocol.ts'

/** Each namespace adds five time series. */
const MAX_NAMESPACES_WITH_GAUGES = 1000

type NamespaceRequests = Pick<DriverRequests, keyof DriverRequests & `${string}namespace${string}`>

export class Namespaces {
  readonly #state: LeaderState
  readonly #modeChanges: ModeChanges
  readonly #drops: Drops
  readonly #expectedStores: () => number
  /** Requests to stores that are in flight, as `region:store`. */
  readonly #bootstrapsInFlight = new Set<string>()
  /** The callers whose requests wait for the timestamp oracle. */
  readonly #awaitingOracle = new Set<AnyCaller>()
  #gauges: ReadonlyMap<string, number> = new Map()

  readonly handlers: Handlers<NamespaceRequests> = {
    'list-namespaces': ({ name }, caller) => {
      const isImplicit = name === DEFAULT_NAMESPACE || name === RESERVED_NAMESPACE.name
      if (isImplicit && !this.#state.cluster.namespaces.has(name)) {
        const stores = this.#isFree(name, caller) ? this.#pickStores(caller) : undefined
        if (stores === undefined) return
        this.#create(name, 'strong', stores)
      }
      this.#replyWithList(name, caller)
    },
    'create-namespace': ({ name, mode }, caller) => {
      if (!isNamespaceName(name)) {
        reject(caller, 'invalid', `${name} is not a valid namespace name: ${NAMESPACE_NAME_RULE}`)
        return
      }
      if (!this.#isFree(name, caller)) return
      this.#withOracleTime(caller, (nowMs) => {
        const stores = this.#isFree(name, caller) ? this.#pickStores(caller) : undefined
        if (stores !== undefined)
          this.#state.reply(caller, { namespace: this.#create(name, mode, stores, nowMs) })
      })
    },
    'drop-namespace': (request, caller) => {
      const { namespaces, drops } = this.#state.cluster
      // A repeated request waits for the drop that is in progress.
      const isRepeat = drops.has(request.name) && !namespaces.has(request.name)
      if (isRepeat || this.#drop(request, caller)) this.#drops.await(request.name, caller)
    },
    'set-namespace-quota': ({ name, bytes, keys }, caller) => {
      const record = this.#find(name, caller)
      if (record === undefined) return
      const quota = { bytes: bytes ?? record.quota.bytes, keys: keys ?? record.quota.keys }
      this.#state.cluster.put({ type: 'namespace', id: name, value: { ...record, quota } })
      this.#replyWithList(name, caller)
    },
    'set-namespace-mode': ({ name, mode }, caller) => {
      const record = this.#findUnreserved(name, caller)
      if (record === undefined) return
      const updated = requestMode(record, mode)
      if (typeof updated === 'string') {
        reject(caller, 'busy', `the mode of namespace ${name} is changing: ${updated}`)
        return
      }
      const { cluster, limits } = this.#state
      const isBeginning = updated !== record && record.change === undefined
      const lack =
        isBeginning && describeLackOfRoom(cluster, record.namespace.id, limits.minFreeBytes)
      if (lack) {
        const fix = 'free space there, or enlarge its volume'
        reject(caller, 'busy', `namespace ${name} cannot change its mode, because ${lack}; ${fix}`)
        return
      }
      if (updated !== record) cluster.put({ type: 'namespace', id: name, value: updated })
      this.#replyWithList(name, caller)
    },
  }

  constructor(state: LeaderState, modeChanges: ModeChanges, expectedStores: () => number) {
    this.#state = state
    this.#modeChanges = modeChanges
    this.#drops = new Drops(state, (name, end) => this.#onFenced(name, end))
    this.#expectedStores = expectedStores
  }

  /**
   * Asks the stores that have not done so yet to create their peer of a namespace's first region.
   */
  bootstrapRegions(): void {
    const records = [...this.#state.cluster.bootstraps.values()]
    if (records.length === 0) return
    // A peer must not exist before its IDs are durable: the next leader could allocate them again.
    this.#state.whenDurable(() => {
      for (const { descriptor, pending } of records) {
        for (const store of pending) this.#bootstrap(descriptor, store)
      }
    })
  }

  /** Only the leader reports usage, so that sums over all nodes are correct. */
  updateGauges(): void {
    const { cluster } = this.#state
    const gauges = new Map<string, number>()
    const records = [...cluster.namespaces.values()].slice(0, MAX_NAMESPACES_WITH_GAUGES)
    for (const { namespace, quota } of records) {
      const { regions, bytes, keys } = usageOf(cluster, namespace.id)
      const values = { regions, bytes, keys, max_bytes: quota.bytes, max_keys: quota.keys }
      for (const [name, value] of Object.entries(values)) {
        gauges.set(`plasma_flare_namespace_${name}{namespace="${namespace.name}"}`, value)
      }
    }
    this.#setGauges(gauges)
  }

  /** Clears the gauges, and rejects the requests that have changed nothing yet. */
  stop(): void {
    for (const caller of this.#awaitingOracle) rejectNotLeader(caller)
    this.#awaitingOracle.clear()
    this.#drops.stop()
    this.#setGauges(new Map())
  }

  #setGauges(gauges: ReadonlyMap<string, number>): void {
    const { meter } = this.#state.context
    for (const name of this.#gauges.keys()) if (!gauges.has(name)) meter.gauge(name, 0)
    for (const [name, value] of gauges) meter.gauge(name, value)
    this.#gauges = gauges
  }

  /** Rejects the caller if the namespace does not exist. */
  #find(name: string, caller: AnyCaller): NamespaceRecord | undefined {
    const record = this.#state.cluster.namespaces.get(name)
    if (record === undefined) reject(caller, 'not-found', `there is no namespace ${name}`)
    return record
  }

  #findUnreserved(name: string, caller: AnyCaller): NamespaceRecord | undefined {
    if (name !== RESERVED_NAMESPACE.name) return this.#find(name, caller)
    const text = `namespace ${name} is reserved; it cannot be dropped or change its mode`
    reject(caller, 'invalid', text)
    return undefined
  }

  #replyWithList(name: string | undefined, caller: DriverCaller<'list-namespaces'>): void {
    const describe = (record: NamespaceRecord) => this.#modeChanges.describe(record)
    this.#state.reply(caller, { namespaces: listNamespaces(this.#state.cluster, name, describe) })
  }

  /** Rejects the caller if a namespace has the name, or if one that had it may still serve. */
  #isFree(name: string, caller: AnyCaller): boolean {
    const exists = this.#state.cluster.namespaces.has(name)
    const unfinishedDrop = this.#drops.describe(name)
    if (exists) reject(caller, 'exists', `namespace ${name} already exists`)
    else if (unfinishedDrop !== undefined) reject(caller, 'no-leader', unfinishedDrop)
    return !exists && unfinishedDrop === undefined
  }

  /**
   * The default namespace is created again with the end of its drop. Its next use would create it
   * without the oracle's time, and readers from before the drop would not be refused.
   */
  #onFenced(name: string, end: () => void): void {
    const { cluster } = this.#state
    if (name !== DEFAULT_NAMESPACE) {
      end()
      return
    }
    const record = cluster.drops.get(name)
    this.#getOracleTime((nowMs) => {
      const stores = this.#chooseStores()
      if (nowMs === undefined || typeof stores === 'string' || cluster.drops.get(name) !== record)
        return
      if (!cluster.namespaces.has(name)) this.#create(name, 'strong', stores, nowMs)
      end()
    })
  }

  /**
   * Yields a time in milliseconds that is above every timestamp issued so far, and that every later
   * one has reached. To get such a time, it uses up one millisecond's timestamps.
   */
  #getOracleTime(next: (nowMs: number | undefined) => void): void {
    this.#state.getTimestamp(
      (first) => next(first === undefined ? undefined : physicalMs(first) + 1),
      COUNTERS,
    )
  }

  /** Like `#getOracleTime`, but rejects the caller if there is no such time. */
  #withOracleTime(caller: AnyCaller, next: (nowMs: number) => void): void {
    this.#awaitingOracle.add(caller)
    this.#getOracleTime((nowMs) => {
      this.#awaitingOracle.delete(caller)
      if (nowMs !== undefined) next(nowMs)
      else reject(caller, 'no-leader', 'the timestamp oracle is unavailable; try again')
    })
  }

  /** Chooses the stores of a new namespace, or says why it is too early for that. */
  #chooseStores(): readonly StoreRecord[] | string {
    const view = this.#state.view()
    const stores = pickStores(view)
    // A new leader waits for heartbeats from this many stores.
    const minStores = Math.max(1, Math.min(view.replication.replicas, this.#expectedStores()))
    if (stores.length > 0 && (stores.length >= minStores || view.isWarmedUp)) return stores
    return `only ${stores.length} of ${minStores} stores have sent a heartbeat; try again`
  }

  /**
   * Like `#chooseStores`, but rejects the caller and returns undefined if too few stores are
   * available.
   */
  #pickStores(caller: AnyCaller): readonly StoreRecord[] | undefined {
    const stores = this.#chooseStores()
    if (typeof stores !== 'string') return stores
    reject(caller, 'no-leader', stores)
    return undefined
  }

  #create(
    name: string,
    mode: NamespaceMode,
    stores: readonly StoreRecord[],
    createdMs?: number,
  ): Namespace {
    const { cluster, ids } = this.#state
    const namespace = createNamespace(cluster, ids, name, mode, stores, createdMs)
    this.bootstrapRegions()
    return namespace
  }

  /** Rejects the caller and returns false if the namespace cannot be dropped. */
  #drop({ name, unlessLimited }: DriverRequest<'drop-namespace'>, caller: AnyCaller): boolean {
    const { cluster, context } = this.#state
    const quota = this.#findUnreserved(name, caller)?.quota
    if (quota === undefined) return false
    if (unlessLimited && (quota.bytes > 0 || quota.keys > 0)) {
      const text = `namespace ${name} has limits; ask a system administrator to drop it or to remove them`
      reject(caller, 'busy', text)
      return false
    }
    dropNamespace(cluster, name, hasClusterVersion(this.#state.deps, VERSION_0_6))
    context.mark('driver.namespace-dropped')
    return true
  }

  #bootstrap(descriptor: RegionDescriptor, store: NodeName): void {
    const { cluster, context } = this.#state
    const region = descriptor.id
    const key = `${region}:${store}`
    if (this.#bootstrapsInFlight.has(key)) return
    const record = cluster.namespaceOf(descriptor.namespace)
    const initialPeer = descriptor.peers.find((peer) => peer.store === store)?.peer
    const { peers } = cluster.regions.get(region)?.descriptor ?? descriptor
    // The namespace was dropped, or the peer was replaced before it was created.
    if (record === undefined || !peers.some(({ peer }) => peer === initialPeer)) {
      this.#onBootstrapped(region, store)
      return
    }
    this.#bootstrapsInFlight.add(key)
    const request = {
      kind: 'bootstrap-region',
      descriptor,
      mode: cluster.bootstraps.get(region)?.initialMode ?? modeOf(record.namespace),
    } as const
    this.#state.ask(storeActor.ref(store, store), request, (result) => {
      this.#bootstrapsInFlight.delete(key)
      if (result.ok) this.#onBootstrapped(region, store)
      else if (result.reason === 'rejected') {
        context.log.warn({ region, store, error: result.error }, 'store rejected region bootstrap')
      }
    })
  }

  #onBootstrapped(id: RegionId, store: NodeName): void {
    const { cluster } = this.#state
    const record = cluster.bootstraps.get(id)
    if (record === undefined) return
    const pending = record.pending.filter((name) => name !== store)
    cluster.put({
      type: 'bootstrap',
      id,
      value: pending.length === 0 ? undefined : { ...record, pending },
    })
  }
}
