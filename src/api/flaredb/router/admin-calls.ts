/** What operators ask about namespaces, regions and stores, and have done with them: the placement driver answers. */

import type { NodeName } from '../../../base/ids.ts'
import { DEFAULT_NAMESPACE } from '../../../core/placement/namespaces.ts'
import type {
  NamespaceView,
  QuotaChange,
  RegionAction,
  StoreState,
} from '../../../core/placement/types.ts'
import type { Namespace, NamespaceId, NamespaceMode, RegionId } from '../../../core/region/types.ts'
import type { Message } from '../../../runtime/message.ts'
import type {
  DriverDone,
  DriverExplain,
  DriverExplained,
  DriverNamespaceCreate,
  DriverNamespaceDrop,
  DriverNamespaceIs,
  DriverNamespaceLimit,
  DriverNamespaceMode,
  DriverNamespaces,
  DriverNamespacesAre,
  DriverRegionDo,
  DriverRegions,
  DriverRegionsAre,
  DriverStoreSet,
  DriverStores,
  DriverStoresAre,
} from '../../../wire/messages/driver.ts'
import type { Attempt } from './attempt.ts'
import type { DigestCalls, RegionDigests } from './digest-calls.ts'
import type { Directory } from './directory.ts'
import type { DriverCalls } from './driver-calls.ts'
import type { Explained, RegionPage, StoresView } from './flare.ts'
import { bad, type Done, good, type Outcome } from './outcome.ts'

export interface AdminParts {
  readonly driver: DriverCalls
  readonly directory: Directory
  readonly digests: DigestCalls
}

export const nameOf = (name: string): string => (name === '' ? DEFAULT_NAMESPACE : name)

export class AdminCalls {
  readonly #driver: DriverCalls
  readonly #directory: Directory
  readonly #digests: DigestCalls
  readonly #attempt: () => Attempt

  constructor({ driver, directory, digests }: AdminParts, attempt: () => Attempt) {
    this.#driver = driver
    this.#directory = directory
    this.#digests = digests
    this.#attempt = attempt
  }

  namespaces(name: string | undefined, done: Done<readonly NamespaceView[]>): void {
    const question: DriverNamespaces = { kind: 'driver.namespaces', name: name && nameOf(name) }
    this.#read(question, done, ({ namespaces }: DriverNamespacesAre) =>
      name !== undefined && namespaces.length === 0
        ? bad('not-found', `there is no namespace ${name}`)
        : good(namespaces),
    )
  }

  createNamespace(name: string, mode: NamespaceMode, done: Done<Namespace>): void {
    const order: DriverNamespaceCreate = { kind: 'driver.namespace-create', name, mode }
    this.#change(order, done, ({ namespace }: DriverNamespaceIs) => namespace)
  }

  limitNamespace(name: string, quota: QuotaChange, done: Done<NamespaceView>): void {
    const { bytes, keys } = quota
    const order: DriverNamespaceLimit = {
      kind: 'driver.namespace-limit',
      name: nameOf(name),
      bytes,
      keys,
    }
    this.#change(
      order,
      done,
      ({ namespaces }: DriverNamespacesAre) => namespaces[0] as NamespaceView,
    )
  }

  /** On its way to this mode from now on, or back. */
  turnNamespace(name: string, mode: NamespaceMode, done: Done<NamespaceView>): void {
    const order: DriverNamespaceMode = {
      kind: 'driver.namespace-mode',
      name: nameOf(name),
      mode,
    }
    this.#change(
      order,
      done,
      ({ namespaces }: DriverNamespacesAre) => namespaces[0] as NamespaceView,
    )
  }

  dropNamespace(name: string, unlessLimited: boolean, done: Done<undefined>): void {
    const order: DriverNamespaceDrop = { kind: 'driver.namespace-drop', name, unlessLimited }
    this.#change(order, done, nothing)
  }

  regions(
    namespace: string | undefined,
    from: RegionId,
    limit: number,
    done: Done<RegionPage>,
  ): void {
    const ask = (id: NamespaceId | undefined): void => {
      const question: DriverRegions = { kind: 'driver.regions', namespace: id, from, limit }
      this.#read(question, done, ({ regions, next }: DriverRegionsAre) => good({ regions, next }))
    }
    if (namespace === undefined) ask(undefined)
    else {
      this.#directory.namespace(nameOf(namespace), this.#attempt(), (found) =>
        found.ok ? ask(found.value.id) : done(found),
      )
    }
  }

  actOnRegion(region: RegionId, action: RegionAction, done: Done<undefined>): void {
    const order: DriverRegionDo = { kind: 'driver.region-do', region, action }
    this.#change(order, done, nothing)
  }

  explain(region: RegionId, done: Done<Explained>): void {
    const question: DriverExplain = { kind: 'driver.explain', region }
    this.#read(question, done, (told: DriverExplained) =>
      good({ region: told.region, verdicts: told.verdicts }),
    )
  }

  digest(region: RegionId, done: Done<RegionDigests>): void {
    this.#digests.digest(region, this.#attempt(), done)
  }

  stores(done: Done<StoresView>): void {
    const question: DriverStores = { kind: 'driver.stores' }
    this.#read(question, done, ({ stores, driver, driverEpoch }: DriverStoresAre) =>
      good({ stores, driver, driverEpoch }),
    )
  }

  setStore(name: NodeName, state: StoreState, done: Done<undefined>): void {
    const order: DriverStoreSet = { kind: 'driver.store-set', name, state }
    this.#change(order, done, nothing)
  }

  #read<M extends Message, T>(
    question: Message,
    done: Done<T>,
    value: (answer: M) => Outcome<T>,
  ): void {
    this.#driver.read<M>(question, this.#attempt(), (told) =>
      done(told.ok ? value(told.value) : told),
    )
  }

  #change<M extends Message, T>(order: Message, done: Done<T>, value: (answer: M) => T): void {
    this.#driver.change<M>(order, this.#attempt(), (told) =>
      done(told.ok ? good(value(told.value)) : told),
    )
  }
}

const nothing = (_: DriverDone): undefined => undefined
