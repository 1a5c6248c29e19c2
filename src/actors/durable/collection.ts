/** Collections: ordered rows that belong to one durable actor, and are read on demand. */

import type { z } from 'zod'
import type { RowKey } from '../../core/durable/collection-keys.ts'

/** A value that a query may not change. */
export type Immutable<T> = T extends Uint8Array
  ? T
  : // The compiler expands a mapped array at once, which never ends for a recursive type.
    T extends readonly (infer Item)[]
    ? Item[] extends T
      ? readonly Immutable<Item>[]
      : { readonly [K in keyof T]: Immutable<T[K]> }
    : T extends object
      ? { readonly [K in keyof T]: Immutable<T[K]> }
      : T

/** A key, or the first parts of a tuple. */
type KeyPrefix<Key> = Key extends readonly unknown[] ? Readonly<Partial<Key>> : Key

/** Selects the rows that meet all conditions. Bounds are compared in ascending order, also with `reverse`. */
export interface RangeOptions<Key> {
  /** The most rows to return. */
  readonly limit: number
  /** Begins with the highest key. */
  readonly reverse?: boolean | undefined
  /** The lowest key. */
  readonly from?: KeyPrefix<Key> | undefined
  /** Only keys below this one. */
  readonly to?: KeyPrefix<Key> | undefined
  /** Only strings that begin with this string, or tuples that begin with these parts. */
  readonly prefix?: KeyPrefix<Key> | undefined
  /** Continues after this key, in the order of the result. Pass the last key of the previous page. */
  readonly after?: Readonly<Key> | undefined
}

/** A collection as a query sees it. Every value is a new copy. */
export interface ReadonlyCollection<Key, Value> {
  get(key: Readonly<Key>): Value | undefined
  /** Reads no rows. */
  count(): number
  /** Returns rows in the order of their keys. */
  range(options: RangeOptions<Key>): { key: Key; value: Value }[]
}

/** A collection as a handler sees it, with its own changes. They are committed together with the state. */
export interface Collection<Key, Value, Input = Value> extends ReadonlyCollection<Key, Value> {
  /** Adds or replaces a row. Throws a `TypeError` if the key or the value does not match its schema. */
  put(key: Readonly<Key>, value: Immutable<Input>): void
  /** Returns whether there was such a row. */
  delete(key: Readonly<Key>): boolean
  /** Deletes all rows, however many there are. */
  clear(): void
}

/** The result of `collection`. */
export interface CollectionDefinition<Key = RowKey, Value extends z.ZodType = z.ZodType> {
  readonly value: Value
  /** Undefined for any string. */
  readonly key: z.ZodType<Key> | undefined
  readonly migrations: Readonly<Record<number, (value: unknown) => unknown>>
  readonly reverseMigrations: Readonly<Record<number, (value: unknown) => unknown>>
}

export interface CollectionOptions<Key> {
  /** A string, a number, or a tuple of those. Default: any string. */
  readonly key?: z.ZodType<Key>
  /** `migrations[n]` converts a value that version n of the actor has stored, whenever it is read. */
  // biome-ignore lint/suspicious/noExplicitAny: the old formats have no types any more
  readonly migrations?: Readonly<Record<number, (value: any) => unknown>>
  /** `reverseMigrations[n]` undoes `migrations[n]`, after a rollback to version n. */
  // biome-ignore lint/suspicious/noExplicitAny: the old formats have no types any more
  readonly reverseMigrations?: Readonly<Record<number, (value: any) => unknown>>
}

/** Declares a collection of JSON values. The schema follows the same rules as that of the state. */
export function collection<Value extends z.ZodType, Key extends RowKey = string>(
  value: Value,
  options: CollectionOptions<Key> = {},
): CollectionDefinition<NoInfer<Key>, Value> {
  return { key: undefined, migrations: {}, reverseMigrations: {}, ...options, value }
}

export type CollectionDefinitions = Readonly<Record<string, CollectionDefinition>>

/** An actor's collections by name, as its handlers get them. */
export type Collections<C extends CollectionDefinitions> = {
  readonly [Name in keyof C]: C[Name] extends CollectionDefinition<infer Key, infer Value>
    ? Collection<Key, z.output<Value>, z.input<Value>>
    : never
}

export type ReadonlyCollections<C extends CollectionDefinitions> = {
  readonly [Name in keyof C]: C[Name] extends CollectionDefinition<infer Key, infer Value>
    ? ReadonlyCollection<Key, z.output<Value>>
    : never
}
