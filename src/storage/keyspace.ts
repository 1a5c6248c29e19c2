/**
 * Where everything lies in a node's one ordered store. Every prefix has one owner shard.
 *
 *     g | group, 0 | R | main (8) | sub (4)             versions of keys, from this one on
 *     g | group, 0 | h                                  hard state: term, vote, commit
 *     g | group, 0 | c                                  log start: snapshot index and term, configuration
 *     g | group, 0 | l | index (8)                      log entries, from this one on
 *     g | group, 0 | a                                  applied index and what the machine needs beside rows
 *     g | group, 0 | e | lease id (8)                   leases
 *     g | group, 0 | i                                  a snapshot is being put in place
 *     g | group, 0 | d                                  a region's descriptor, peers announced to it
 *     g | group, 0 | s | session (8)                    what a region answered to a session's marked writes
 *     g | group, 0 | v                                  what a replica knows of its eventual rows: eventual-state.ts
 *     d | namespace (4) | w | key, escaped | ~commit (8)  versions of a namespace's keys: region-keyspace.ts
 *     d | namespace (4) | k | key, escaped              locks of transactions
 *     e | namespace (4) | key                           rows of an eventual namespace: eventual-rows.ts
 *     n | name                                          rows of the node itself: pins, known groups
 *     n | region/ and its id                            a region that has, or had, a peer here
 *     u | l | number (8)                                records of this node's audit, and beside them: audit-rows.ts
 *     z | shard (2)                        | slot (2)   batch ring of a shard
 *
 * Numbers are big-endian, so that byte order is numeric order. What is written all the time at no growing key stands
 * behind what grows: docs/storage.md says why. Whoever moves a row gives the disk another version (`data-directory.ts`).
 * Ranges of `d` and `e` belong to whoever has the region of those keys, whatever its shard.
 */

import { assert } from '../base/assert.ts'
import { type Bytes, concatBytes, getUint64, prefixEnd, putUint64 } from '../base/bytes.ts'
import type { GroupId } from '../base/ids.ts'
import { putBigUint64 } from '../base/uint64.ts'
import type { KeyRange } from './store.ts'

const encoder = new TextEncoder()

export type GroupRoom = 'h' | 'c' | 'l' | 'a' | 'e' | 'i' | 'R' | 'd' | 's' | 'v'

/** The keys of one group; made once per actor, since every write needs them. */
export class GroupKeys {
  readonly #prefix: Bytes

  constructor(group: GroupId) {
    assert(group.length > 0 && !group.includes('\0'), 'a group id is not empty and has no NUL')
    this.#prefix = concatBytes(encoder.encode('g'), encoder.encode(group), new Uint8Array(1))
  }

  hardState(): Bytes {
    return this.#key('h', 0)
  }

  logStart(): Bytes {
    return this.#key('c', 0)
  }

  applied(): Bytes {
    return this.#key('a', 0)
  }

  descriptor(): Bytes {
    return this.#key('d', 0)
  }

  session(id: bigint): Bytes {
    const key = this.#key('s', 8)
    putBigUint64(key, key.length - 8, id)
    return key
  }

  installing(): Bytes {
    return this.#key('i', 0)
  }

  eventual(): Bytes {
    return this.#key('v', 0)
  }

  /** Of the row whose first entry this is. */
  entry(index: number): Bytes {
    const key = this.#key('l', 8)
    putUint64(key, key.length - 8, index)
    return key
  }

  /** The index in a key that `entry` made. */
  entryIndex(key: Bytes): number {
    return getUint64(key, this.tailAt)
  }

  /** Of the row that begins with this version. */
  revision(main: number, sub: number): Bytes {
    const key = this.#key('R', 12)
    putUint64(key, key.length - 12, main)
    new DataView(key.buffer).setUint32(key.length - 4, sub)
    return key
  }

  /** The version in a key that `revision` made. */
  revisionIn(key: Bytes): { readonly main: number; readonly sub: number } {
    const sub = new DataView(key.buffer, key.byteOffset).getUint32(this.tailAt + 8)
    return { main: getUint64(key, this.tailAt), sub }
  }

  lease(id: bigint): Bytes {
    const key = this.#key('e', 8)
    new DataView(key.buffer).setBigUint64(key.length - 8, BigInt.asUintN(64, id))
    return key
  }

  /** All rows of one room. */
  room(room: GroupRoom): KeyRange {
    const from = this.#key(room, 0)
    return { from, to: mustEnd(from) }
  }

  /** Everything of the group. */
  all(): KeyRange {
    return { from: this.#prefix, to: mustEnd(this.#prefix) }
  }

  /** What stands behind the room's letter: for reading keys back. */
  get tailAt(): number {
    return this.#prefix.length + 1
  }

  #key(room: GroupRoom, tailBytes: number): Bytes {
    const key = new Uint8Array(this.#prefix.length + 1 + tailBytes)
    key.set(this.#prefix)
    key[this.#prefix.length] = room.charCodeAt(0)
    return key
  }
}

const GROUP_ROWS = 'g'.charCodeAt(0)
const RING_ROWS = 'z'.charCodeAt(0)

/** The room of a group in which a key lies; undefined: it is no group's. */
export function groupRoom(key: Bytes): GroupRoom | undefined {
  if (key[0] !== GROUP_ROWS) return undefined
  return String.fromCharCode(key[key.indexOf(0) + 1] as number) as GroupRoom
}

/** The slot in which a shard's batch number is kept; `slot` goes round. */
export function batchRingKey(shard: number, slot: number): Bytes {
  const key = new Uint8Array(5)
  key[0] = RING_ROWS
  const view = new DataView(key.buffer)
  view.setUint16(1, shard)
  view.setUint16(3, slot)
  return key
}

export function nodeKey(name: string): Bytes {
  return concatBytes(encoder.encode('n'), encoder.encode(name))
}

/** All rows of the node whose name begins so. */
export function nodeRange(prefix: string): KeyRange {
  const from = nodeKey(prefix)
  return { from, to: mustEnd(from) }
}

function mustEnd(prefix: Bytes): Bytes {
  const end = prefixEnd(prefix)
  assert(end !== undefined, 'every prefix of the key space has an end')
  return end
}
