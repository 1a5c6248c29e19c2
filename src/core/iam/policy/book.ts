/** All records of a policy as of one revision, in the order of their ids, and the snapshot that they make. */

import { OrderedMap } from '../../../base/ordered-map.ts'
import type { Snapshot } from '../snapshot.ts'
import { CompiledRecords } from './compiled.ts'
import type { Draft } from './draft.ts'
import type { Records } from './policy.ts'
import { type PolicyRecord, RECORD_KINDS, type RecordKind, type RecordTypes } from './records.ts'
import { Tenancy } from './tenancy.ts'

export interface Entry<T> {
  readonly record: T
  /** Of its last change. */
  readonly revision: number
}

type Shelves = { readonly [K in RecordKind]: OrderedMap<Entry<RecordTypes[K]>> }

export class PolicyBook implements Records {
  readonly #shelves = Object.fromEntries(
    RECORD_KINDS.map((kind) => [kind, new OrderedMap()]),
  ) as unknown as Shelves
  #revision = 0
  readonly #compiled = new CompiledRecords(this)
  #tenancy: Tenancy | undefined
  /** Results of `all`: one change can ask for them in each of its operations. */
  readonly #lists = new Map<RecordKind, readonly unknown[]>()

  get revision(): number {
    return this.#revision
  }

  entry<K extends RecordKind>(kind: K, id: string): Entry<RecordTypes[K]> | undefined {
    return this.#shelf(kind).get(id) as Entry<RecordTypes[K]> | undefined
  }

  get<K extends RecordKind>(kind: K, id: string): RecordTypes[K] | undefined {
    return this.entry(kind, id)?.record
  }

  put({ of, record }: PolicyRecord, revision: number): void {
    this.#changed(of, record.id, record, revision)
    this.#shelf(of).set(record.id, { record, revision })
  }

  remove(kind: RecordKind, id: string, revision: number): void {
    this.#changed(kind, id, undefined, revision)
    this.#shelf(kind).delete(id)
  }

  /** In the order of their ids, from one on, until `take` says false. */
  walk<K extends RecordKind>(
    kind: K,
    from: string,
    take: (entry: Entry<RecordTypes[K]>) => boolean,
  ): void {
    this.#shelf(kind).walk(from, undefined, (_, entry) => take(entry as Entry<RecordTypes[K]>))
  }

  all<K extends RecordKind>(kind: K): readonly RecordTypes[K][] {
    const known = this.#lists.get(kind)
    if (known !== undefined) return known as readonly RecordTypes[K][]
    const found: RecordTypes[K][] = []
    this.#lists.set(kind, found)
    this.walk(kind, '', ({ record }) => {
      found.push(record)
      return true
    })
    return found
  }

  get tenancy(): Tenancy {
    this.#tenancy ??= new Tenancy(this.all('project'))
    return this.#tenancy
  }

  get snapshot(): Snapshot {
    return this.#compiled.snapshot(this.#revision)
  }

  /** What a change would make of it. */
  after(draft: Draft): Snapshot {
    return this.#compiled.after(draft, this.#revision)
  }

  #shelf(kind: RecordKind): OrderedMap<Entry<unknown>> {
    return this.#shelves[kind] as OrderedMap<Entry<unknown>>
  }

  /** No record changed, but something else did at this revision. */
  reached(revision: number): void {
    this.#revision = Math.max(this.#revision, revision)
  }

  /** Said before it is. */
  #changed<K extends RecordKind>(
    kind: K,
    id: string,
    now: RecordTypes[K] | undefined,
    revision: number,
  ): void {
    this.#compiled.changed(kind, id, this.get(kind, id), now)
    this.#lists.delete(kind)
    if (kind === 'project') this.#tenancy = undefined
    this.reached(revision)
  }
}
