/**
 * The *ledger* is the naive model of FlareDB: for each key, the list of its versions. The state of
 * a key at a timestamp is its last version up to that timestamp, unless that one is a delete or has
 * expired.
 *
 * Clients cannot know the whole ledger, because some of their writes end as undetermined, and a
 * delete returns no version. So a *witness* proposes it: the disks in the simulator, and a change
 * feed on real nodes. The witness is not trusted. `writes.ts` checks that the clients' writes
 * explain exactly its versions, and the other checkers that every answer agrees with them. If both
 * hold, the history is one that the model allows, wherever the ledger came from.
 */

import {
  isInRange,
  type KeyRange,
  type Mode,
  type Reset,
  type Row,
  timestampAt,
} from '../workload/history.ts'

/** A put or a delete that the witness has seen. */
export interface WitnessedVersion {
  readonly namespace: string
  readonly key: string
  readonly mode: Mode
  readonly version: bigint
  /** Undefined for a delete. */
  readonly value: string | undefined
  /** In Unix milliseconds, or 0 for never. */
  readonly expiresMs: number
  /** In an eventual namespace: when the version was first on a disk. */
  readonly durableUs?: number
}

export interface Witness {
  /** Of two with the same key and version, the later in this list wins. */
  readonly versions: readonly WitnessedVersion[]
  /** Whether the witness sees eventual namespaces too. */
  readonly seesEventual: boolean
}

/** One step in the life of a key. */
export interface Entry extends Omit<WitnessedVersion, 'mode' | 'namespace' | 'key'> {
  /**
   * The timestamp from which it holds. It differs from `version` only for a reset, and for an
   * eventual version next to a drop.
   */
  readonly at: bigint
  readonly origin: Mode | 'reset'
}

/** Later than any timestamp. */
export const END_OF_TIME = 1n << 64n

export class Ledger {
  readonly seesEventual: boolean
  readonly #resets: readonly Reset[]
  /** By namespace and key, in the order of `at`. */
  readonly #entries = new Map<string, Map<string, Entry[]>>()
  readonly #sortedKeys = new Map<string, string[]>()

  constructor({ versions, seesEventual }: Witness, resets: readonly Reset[]) {
    this.seesEventual = seesEventual
    this.#resets = resets
    for (const version of versions) this.add(version)
    for (const { namespace, at, rows } of resets)
      for (const { key, value, version, expiresMs = 0 } of rows)
        insert(this.#ownEntries(namespace, key), { at, origin: 'reset', value, version, expiresMs })
  }

  add({ namespace, key, mode, ...version }: WitnessedVersion): void {
    const at = this.#positionOf(namespace, version)
    insert(this.#ownEntries(namespace, key), { ...version, at, origin: mode })
  }

  /**
   * An eventual version comes from its replica's clock, which may be wrong. So true time decides on
   * which side of a drop it lies.
   */
  #positionOf(
    namespace: string,
    { version, durableUs }: Pick<WitnessedVersion, 'version' | 'durableUs'>,
  ): bigint {
    if (durableUs === undefined) return version
    const drops = this.resetsOf(namespace).filter(({ cause }) => cause === 'drop')
    const earliest = (drops.findLast(({ sinceUs }) => sinceUs < durableUs)?.at ?? 0n) + 1n
    const latest = drops.find(({ sinceUs }) => sinceUs >= durableUs)?.at ?? END_OF_TIME
    return version < earliest ? earliest : version > latest ? latest : version
  }

  get namespaces(): string[] {
    return [...this.#entries.keys()]
  }

  /** Returns the keys in the range that were ever written, in order. */
  keysIn(namespace: string, range?: KeyRange): string[] {
    const keys =
      this.#sortedKeys.get(namespace) ?? [...(this.#entries.get(namespace)?.keys() ?? [])].sort()
    this.#sortedKeys.set(namespace, keys)
    return range ? keys.filter((key) => isInRange(range, key)) : keys
  }

  entriesOf(namespace: string, key: string): readonly Entry[] {
    return this.#entries.get(namespace)?.get(key) ?? []
  }

  /** Returns the last entry up to the timestamp, even if it is a delete or has expired. */
  entryAt(namespace: string, key: string, at: bigint): Entry | undefined {
    const entries = this.entriesOf(namespace, key)
    return entries[countUpTo(entries, at) - 1]
  }

  /**
   * Returns what a snapshot at `at` holds. `expiryAt` is the timestamp by which expiry is judged.
   */
  rowAt(namespace: string, key: string, at: bigint, expiryAt = at): Row | undefined {
    const entry = this.entryAt(namespace, key, at)
    if (entry?.value === undefined || expiryOf(entry) <= expiryAt) return undefined
    return { key, value: entry.value, version: entry.version, expiresMs: entry.expiresMs }
  }

  /**
   * Returns the timestamp whose state a snapshot at `at` shows of the key, if the snapshot was read
   * by `readUs`. That is `at`, unless the namespace became eventual just after the read. A replica
   * whose clock is behind the oracle can then give a later write a version below `at`. No client
   * can tell, because a change of mode ends all earlier snapshots.
   */
  positionOfSnapshot(namespace: string, key: string, at: bigint, readUs: number): bigint {
    const entry = this.entryAt(namespace, key, at)
    return entry?.durableUs !== undefined && entry.durableUs > readUs
      ? this.positionOfSnapshot(namespace, key, entry.at - 1n, readUs)
      : at
  }

  /** Returns the timestamp since which the key has had the state that it has at `at`. */
  unchangedSince(namespace: string, key: string, at: bigint): bigint {
    const entry = this.entryAt(namespace, key, at)
    if (entry === undefined) return 0n
    const expiry = expiryOf(entry)
    return expiry <= at && expiry > entry.at ? expiry : entry.at
  }

  /**
   * Returns the earliest timestamp from `from` to `to`, inclusive, at which the state of the key
   * matches.
   */
  earliest(
    namespace: string,
    key: string,
    [from, to]: readonly [bigint, bigint],
    matches: (row: Row | undefined, at: bigint) => boolean,
  ): bigint | undefined {
    const entries = this.entriesOf(namespace, key)
    for (let at = from; at <= to && at < END_OF_TIME; ) {
      if (matches(this.rowAt(namespace, key, at), at)) return at
      const index = countUpTo(entries, at)
      const expiry = index > 0 ? expiryOf(entries[index - 1] as Entry) : END_OF_TIME
      const next = entries[index]?.at ?? END_OF_TIME
      at = expiry > at && expiry < next ? expiry : next
    }
    return undefined
  }

  /** Whether the ledger has all versions of the namespace between these timestamps. */
  isComplete(namespace: string, from: bigint, to: bigint): boolean {
    return !this.resetsOf(namespace).some(
      ({ at, unknownSince }) => unknownSince !== undefined && unknownSince < to && from < at,
    )
  }

  resetsOf(namespace: string): Reset[] {
    return this.#resets.filter((reset) => reset.namespace === namespace)
  }

  /** Returns the resets that have destroyed data, which a gap has not. */
  lossesOf(namespace: string): Reset[] {
    return this.resetsOf(namespace).filter(({ cause }) => cause !== 'gap')
  }

  /** A new key starts with a delete at each reset that does not have it. */
  #ownEntries(namespace: string, key: string): Entry[] {
    const keys = this.#entries.get(namespace) ?? new Map<string, Entry[]>()
    this.#entries.set(namespace, keys)
    const known = keys.get(key)
    if (known !== undefined) return known
    const entries: Entry[] = []
    for (const { at, rows } of this.resetsOf(namespace))
      if (!rows.some((row) => row.key === key))
        insert(entries, { at, origin: 'reset', value: undefined, version: at, expiresMs: 0 })
    keys.set(key, entries)
    this.#sortedKeys.delete(namespace)
    return entries
  }
}

const expiryOf = ({ expiresMs }: Entry): bigint =>
  expiresMs === 0 ? END_OF_TIME : timestampAt(expiresMs)

/** Returns how many of the entries hold from `at` or earlier. */
function countUpTo(entries: readonly Entry[], at: bigint): number {
  let [low, high] = [0, entries.length]
  while (low < high) {
    const middle = (low + high) >> 1
    if ((entries[middle] as Entry).at <= at) low = middle + 1
    else high = middle
  }
  return low
}

/** A reset comes after the versions that have its timestamp. */
function insert(entries: Entry[], entry: Entry): void {
  const comesAfter = (other: Entry | undefined): boolean =>
    other?.at === entry.at && (other.origin === 'reset' || other.version > entry.version)
  let index = countUpTo(entries, entry.at)
  while (entry.origin !== 'reset' && comesAfter(entries[index - 1])) index--
  entries.splice(index, 0, entry)
}
