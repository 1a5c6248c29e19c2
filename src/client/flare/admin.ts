/** Namespaces, regions, stores: what operators look at and change. */

import {
  AdminDefinition,
  type DigestResponse,
  type ExplainResponse,
  NamespaceMode as Mode,
  type Namespace as NamespaceMessage,
  type Region,
  type Store,
  type StoreState,
} from '../../wire/proto/flaredb/v1/flaredb.ts'
import { bytesOf, type Text } from '../shapes.ts'
import type { Calls } from './calls.ts'

const { fullName: SERVICE, methods: METHODS } = AdminDefinition
const REGIONS_AT_ONCE = 1024
const DIGEST_MS = 20_000

export type ModeName = 'strong' | 'eventual'
export type StoreStateName = 'up' | 'draining' | 'gone'

export interface NamespaceInfo extends Omit<NamespaceMessage, 'mode'> {
  readonly mode: ModeName
}

export interface NamespaceLimits {
  readonly maxBytes?: number | bigint | undefined
  /** Counts versions: what was overwritten or deleted counts until it is collected. */
  readonly maxKeys?: number | bigint | undefined
}

export interface StoreInfo extends Omit<Store, 'state'> {
  readonly state: StoreStateName
}

export interface Stores {
  readonly stores: readonly StoreInfo[]
  /** Whose placement driver drives, and in which term. */
  readonly driver: string
  readonly driverEpoch: bigint
}

export class Admin {
  readonly #calls: Calls

  constructor(calls: Calls) {
    this.#calls = calls
  }

  async namespaces(name = ''): Promise<readonly NamespaceInfo[]> {
    const told = await this.#calls.read(SERVICE, METHODS.namespaces, { name })
    return told.namespaces.map(infoOf)
  }

  async createNamespace(name: string, mode: ModeName = 'strong'): Promise<NamespaceInfo> {
    const request = { name, mode: MODES.indexOf(mode) as Mode }
    const made = await this.#calls.write(SERVICE, METHODS.createNamespace, request)
    return infoOf(made.namespace as NamespaceMessage)
  }

  /**
   * Turns a namespace into the other mode while it is used. Begun when it returns: `doing` in `namespaces` says how far
   * it is. The mode that it has calls off a change that has not come to carrying rows.
   */
  async setMode(name: string, mode: ModeName): Promise<void> {
    const request = { namespace: name, mode }
    // The same again changes nothing.
    const how = { repeatable: true }
    await this.#calls.write(SERVICE, METHODS.updateNamespaceMode, request, how)
  }

  /** What is not given stays as it is; 0: no limit. */
  async limitNamespace(name: string, limits: NamespaceLimits): Promise<NamespaceInfo> {
    const { maxBytes, maxKeys } = limits
    const request = { name, maxBytes: bigOf(maxBytes), maxKeys: bigOf(maxKeys) }
    // The same again changes nothing.
    const done = await this.#calls.write(SERVICE, METHODS.limitNamespace, request, {
      repeatable: true,
    })
    return infoOf(done.namespace as NamespaceMessage)
  }

  async dropNamespace(name: string): Promise<void> {
    await this.#calls.write(SERVICE, METHODS.dropNamespace, { name })
  }

  /** In the order of their ids; of one namespace, or of all. */
  async *regions(namespace?: string): AsyncGenerator<Region, void, void> {
    let from = 0n
    do {
      const request = { namespace, from, limit: REGIONS_AT_ONCE }
      const page = await this.#calls.read(SERVICE, METHODS.regions, request)
      yield* page.regions
      from = page.next
    } while (from !== 0n)
  }

  /** Without keys in the middle. Begun when it returns. */
  async split(region: bigint, keys: readonly Text[] = []): Promise<void> {
    const request = { region, keys: keys.map(bytesOf) }
    await this.#calls.write(SERVICE, METHODS.split, request)
  }

  /** Leadership goes to the replica on this store. */
  async transfer(region: bigint, to: string): Promise<void> {
    await this.#calls.write(SERVICE, METHODS.transfer, { region, to })
  }

  /** The replica on one store goes to another. Begun when it returns. */
  async move(region: bigint, from: string, to: string): Promise<void> {
    await this.#calls.write(SERVICE, METHODS.move, { region, from, to })
  }

  /** It becomes part of its neighbour `into`, which keeps its id. */
  async merge(region: bigint, into: bigint): Promise<void> {
    await this.#calls.write(SERVICE, METHODS.merge, { region, into })
  }

  /** What each rule of the driver says of a region. */
  explain(region: bigint): Promise<ExplainResponse> {
    return this.#calls.read(SERVICE, METHODS.explain, { region })
  }

  /** What each replica has on its own disk. Takes as long as reading all of the region does. */
  digest(region: bigint): Promise<DigestResponse> {
    const patience = { timeoutMs: DIGEST_MS, tryMs: DIGEST_MS }
    return this.#calls.read(SERVICE, METHODS.digest, { region }, patience)
  }

  async stores(): Promise<Stores> {
    const told = await this.#calls.read(SERVICE, METHODS.stores, {})
    return {
      ...told,
      stores: told.stores.map((store) => ({ ...store, state: STATES[store.state] })),
    }
  }

  async setStore(name: string, state: StoreStateName): Promise<void> {
    const request = { name, state: STATES.indexOf(state) as StoreState }
    await this.#calls.write(SERVICE, METHODS.setStore, request)
  }
}

/** In the order of their numbers. */
const MODES = ['strong', 'eventual'] as const satisfies readonly ModeName[]
const STATES = ['up', 'draining', 'gone'] as const satisfies readonly StoreStateName[]

const bigOf = (number: number | bigint | undefined) =>
  number === undefined ? undefined : BigInt(number)

const infoOf = (namespace: NamespaceMessage): NamespaceInfo => ({
  ...namespace,
  mode: namespace.mode === Mode.EVENTUAL ? 'eventual' : 'strong',
})
