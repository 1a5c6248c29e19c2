/**
 * Kubernetes-style object storage on FlareDB: JSON under
 * `k8s/{org}/{project}/{resource}/{namespace}/{name}`, with optimistic concurrency, paginated lists
 * and watches.
 */

import { randomUUID } from 'node:crypto'
import { type FlareClient, type Row, textOf, VersionMismatch } from 'plasma-cluster/flare'

export interface Stored<T> {
  readonly name: string
  readonly uid: string
  /** The version of the FlareDB row, which changes with every write. */
  readonly resourceVersion: bigint
  readonly spec: T
}

export interface Page<T> {
  readonly items: readonly Stored<T>[]
  /** The snapshot timestamp of the list. Start a watch from it. */
  readonly resourceVersion: bigint
  /** The continuation token for the same snapshot; undefined on the last page. */
  readonly token: string | undefined
}

export interface Event<T> {
  readonly type: 'ADDED' | 'MODIFIED' | 'DELETED'
  readonly object: Stored<T>
}

export class Objects<T> {
  readonly #db: FlareClient
  readonly #prefix: string

  /** `path` is `org/project/resource/namespace`. */
  constructor(db: FlareClient, path: string) {
    this.#db = db
    this.#prefix = `k8s/${path}/`
  }

  create(name: string, spec: T): Promise<Stored<T>> {
    return this.#write({ name, uid: randomUUID(), resourceVersion: 0n, spec })
  }

  async get(name: string): Promise<Stored<T> | undefined> {
    const row = await this.#db.namespace().get(this.#prefix + name)
    return row && this.#objectOf(row)
  }

  /** Throws `Conflict` if the object changed since it was read. */
  update(object: Stored<T>, spec: T): Promise<Stored<T>> {
    return this.#write({ ...object, spec })
  }

  async delete({ name, resourceVersion }: Stored<T>): Promise<void> {
    const deleted = this.#db.namespace().casDelete(this.#prefix + name, resourceVersion)
    await deleted.catch(throwConflict(name))
  }

  async list({ limit = 500, token = '' } = {}): Promise<Page<T>> {
    const [snapshotTs, from] = token.split(' ')
    const readTs = snapshotTs ? BigInt(snapshotTs) : await this.#db.timestamp()
    const page = await this.#db.namespace().page({ prefix: this.#prefix, from, at: readTs, limit })
    return {
      items: page.rows.map((row) => this.#objectOf(row)),
      resourceVersion: readTs,
      token: page.next && `${readTs} ${textOf(page.next.from as Uint8Array)}`,
    }
  }

  /** Yields all events after a version, in order per object. Survives node failures. */
  async *watch(since: bigint, signal?: AbortSignal): AsyncGenerator<Event<T>, void, void> {
    const range = { prefix: this.#prefix, since, previous: true, signal }
    for await (const change of this.#db.namespace().watch(range)) {
      const { type, previous } = change
      if (type === 'put') {
        yield { type: previous ? 'MODIFIED' : 'ADDED', object: this.#objectOf(change) }
      } else if (previous) {
        yield { type: 'DELETED', object: this.#objectOf(previous) }
      }
    }
  }

  async #write({ resourceVersion: expectedVersion, ...object }: Stored<T>): Promise<Stored<T>> {
    const { name, ...value } = object
    const written = this.#db
      .namespace()
      .cas(this.#prefix + name, JSON.stringify(value), expectedVersion)
    return { ...object, resourceVersion: await written.catch(throwConflict(name)) }
  }

  #objectOf({ key, value, version }: Pick<Row, 'key' | 'value' | 'version'>): Stored<T> {
    const name = textOf(key).slice(this.#prefix.length)
    return { name, resourceVersion: version, ...JSON.parse(textOf(value)) }
  }
}

/** The equivalent of HTTP 409: read the object again and retry. */
export class Conflict extends Error {}

const throwConflict = (name: string) => (error: unknown) => {
  throw error instanceof VersionMismatch ? new Conflict(`${name}: ${error.message}`) : error
}
