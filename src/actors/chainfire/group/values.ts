/**
 * Pairs by version: from the cache, else fetched off the thread. Whoever asks holds a pin for as long
 * as it waits, so that no scrub takes the rows away.
 */

import { must } from '../../../base/assert.ts'
import type { Bytes } from '../../../base/bytes.ts'
import { PassingMap } from '../../../base/passing-map.ts'
import type { KvWrite, ValueReader } from '../../../core/kv/applied.ts'
import type { KeyValue } from '../../../core/kv/types.ts'
import type { RevisionId } from '../../../core/mvcc/revision.ts'
import type { Context } from '../../../runtime/actor.ts'
import { keyName } from '../../../storage/key-name.ts'
import { pairAmong, readRevisions } from '../../../storage/revision-block.ts'
import type { Replica } from './replica.ts'
import { ValueCache } from './value-cache.ts'

/** No values: the rows are being replaced by a snapshot. */
type Ready = (values: readonly KeyValue[] | undefined, context: Context) => void

interface Wanted {
  readonly rows: readonly RevisionId[]
  readonly values: (KeyValue | undefined)[]
  readonly ready: Ready
  /** Keys of the rows that are being read, and for which of `rows` each is. */
  asked: Map<string, Asked>
}

interface Asked {
  readonly key: Bytes
  readonly places: number[]
}

/** Rows of one fetch. */
const FETCH_ROWS = 256
const TAG = 'values:'

export class Values {
  readonly #replica: Replica
  readonly #cache: ValueCache
  readonly #wanted = new PassingMap<string, Wanted>()
  #number = 0

  constructor(replica: Replica, cacheBytes: number) {
    this.#replica = replica
    this.#cache = new ValueCache(cacheBytes)
  }

  /** Calls back at once when all is cached, else in the receive that brings the last of them. */
  get(rows: readonly RevisionId[], context: Context, ready: Ready): void {
    const values: (KeyValue | undefined)[] = new Array(rows.length)
    let missing = false
    for (let i = 0; i < rows.length; i++) {
      values[i] = this.#cache.get(rows[i] as RevisionId)
      missing ||= values[i] === undefined
    }
    if (!missing) {
      ready(values as KeyValue[], context)
      return
    }
    this.#number += 1
    const tag = `${TAG}${this.#number}`
    this.#wanted.set(tag, { rows, values, ready, asked: new Map() })
    this.#fetchNext(tag, context)
  }

  ownsTag(tag: string): boolean {
    return tag.startsWith(TAG)
  }

  fetched(tag: string, found: readonly (Bytes | undefined)[], context: Context): void {
    const wanted = this.#wanted.get(tag)
    if (wanted === undefined) return
    let next = 0
    for (const { key, places } of wanted.asked.values()) {
      const versions = readRevisions(this.#replica.keys, key, found[next++])
      for (const i of places) {
        const at = wanted.rows[i] as RevisionId
        const kv = pairAmong(versions, at)
        wanted.values[i] = kv
        this.#cache.put(at, kv)
      }
    }
    this.#fetchNext(tag, context)
  }

  /** What an applied entry wrote: likely to be read soon, other than what it replaced (0: nothing). */
  keep(at: RevisionId, kv: KeyValue, replaced: number): void {
    this.#cache.put(at, kv)
    if (replaced > 0) this.#cache.replaced(replaced, kv)
  }

  /** Reads now, on this thread; looks into `unwritten` for what has no row yet. */
  reader(context: Context, unwritten: readonly KvWrite[] = []): ValueReader {
    return {
      get: (at) => {
        const known = this.#cache.get(at) ?? putIn(unwritten, at)
        if (known !== undefined) return known
        const { keys, revisions } = this.#replica
        const key = revisions.keyOf(at)
        return pairAmong(readRevisions(keys, key, context.read(key)), at)
      },
    }
  }

  interrupt(context: Context): void {
    const interrupted = [...this.#wanted.values()]
    this.#wanted.clear()
    this.#cache.clear()
    for (const { ready } of interrupted) ready(undefined, context)
  }

  #fetchNext(tag: string, context: Context): void {
    const wanted = must(this.#wanted.get(tag), 'values were asked for')
    const asked = new Map<string, Asked>()
    for (let i = 0; i < wanted.rows.length && asked.size < FETCH_ROWS; i++) {
      if (wanted.values[i] !== undefined) continue
      const key = this.#replica.revisions.keyOf(wanted.rows[i] as RevisionId)
      const name = keyName(key)
      const known = asked.get(name)
      if (known === undefined) asked.set(name, { key, places: [i] })
      else known.places.push(i)
    }
    wanted.asked = asked
    if (asked.size > 0) {
      context.fetch(
        [...asked.values()].map(({ key }) => key),
        tag,
      )
      return
    }
    this.#wanted.delete(tag)
    wanted.ready(wanted.values as KeyValue[], context)
  }
}

function putIn(rows: readonly KvWrite[], at: RevisionId): KeyValue | undefined {
  const row = rows.findLast(
    (it) => it.row === 'put' && it.at.main === at.main && it.at.sub === at.sub,
  )
  return row?.row === 'put' ? row.kv : undefined
}
