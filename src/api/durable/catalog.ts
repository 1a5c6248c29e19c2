/** The durable kinds that one thread serves to clients: those of the node's config, and the deployed ones. */

import { setImmediate } from 'node:timers/promises'
import type { KindManifest } from '../../core/durable/deployments.ts'
import type { Outcome } from '../../core/iam/outcome.ts'

/** The kinds of the current deployment, or undefined if it still has the number `known`. */
interface ManifestSource {
  manifest(
    known: number,
  ): Promise<Outcome<{ number: number; kinds: readonly KindManifest[] } | undefined>>
}

/** Never changes, so that a request is authorized and served by the same definitions. */
export interface KnownKinds<Kind = KindManifest> {
  readonly kinds: ReadonlyMap<string, Kind>
  /** The deployment that a node must run to serve the kind. 0 for a kind of the config. */
  deploymentOf(kind: string): number
}

export class Catalog {
  current: KnownKinds
  /** False until the deployed kinds were read, and while a deployment is known to be missing. */
  isLoaded: boolean
  onChange: (before: KnownKinds) => void = () => {}
  readonly #configured: ReadonlyMap<string, KindManifest>
  readonly #store: ManifestSource | undefined
  #number = 0
  #reading: Promise<unknown> = Promise.resolve()
  #nextRead: Promise<boolean> | undefined

  /** Without a store, nothing is ever deployed. */
  constructor(configured: readonly KindManifest[], store?: ManifestSource) {
    this.#configured = new Map(configured.map((each) => [each.kind, each]))
    this.#store = store
    this.current = this.#with([], 0)
    this.isLoaded = store === undefined
  }

  get(kind: string): KindManifest | undefined {
    return this.current.kinds.get(kind)
  }

  isDeployable(kind: string): boolean {
    return this.#store !== undefined && !this.#configured.has(kind)
  }

  /** Learns of every deployment that was committed before this call, or resolves to false. Callers share reads. */
  refresh(): Promise<boolean> {
    this.#nextRead ??= this.#reading.then(() => {
      this.#nextRead = undefined
      const read = this.#read()
      this.#reading = read
      return read
    })
    return this.#nextRead
  }

  async #read(): Promise<boolean> {
    const manifest = await this.#store?.manifest(this.#number)
    if (manifest?.ok === false) return false
    if (manifest?.value !== undefined) {
      // Only promise callbacks lie between the gate and a handler, so this cannot come between them.
      await setImmediate()
      const before = this.current
      this.#number = manifest.value.number
      this.current = this.#with(manifest.value.kinds, this.#number)
      this.onChange(before)
    }
    this.isLoaded = true
    return true
  }

  #with(deployed: readonly KindManifest[], number: number): KnownKinds {
    const kinds = new Map<string, KindManifest>()
    for (const each of [...deployed, ...this.#configured.values()]) kinds.set(each.kind, each)
    return {
      kinds,
      deploymentOf: (kind) => (this.#configured.has(kind) ? 0 : number),
    }
  }
}
