/**
 * What was written here and some replica has not confirmed: one queue for all of them, each at its own place. What
 * waits beyond the limit goes, and whoever had not got it is behind: a comparison finds out what it lacks.
 */

import { BLOCK_BYTES_MAX, BLOCK_ROWS_MAX, OUTBOX_BYTES_MAX } from './limits.ts'

interface Item<R> {
  readonly row: R
  readonly bytes: number
  readonly atMs: number
}

interface Place {
  /** The first row that has not been taken for it. */
  next: number
  /** The first row that it has not confirmed. */
  confirmed: number
}

export interface Parcel<R> {
  readonly first: number
  readonly rows: readonly R[]
}

export class Outbox<R> {
  #items: Item<R>[] = []
  /** The number of the first item. */
  #first = 0
  #bytes = 0
  readonly #places = new Map<number, Place>()
  /** Packed once for all who are at the same place. */
  #latest: { readonly parcel: Parcel<R>; readonly end: number } | undefined

  get #end(): number {
    return this.#first + this.#items.length
  }

  peers(): readonly number[] {
    return [...this.#places.keys()]
  }

  /** It gets all that is written from now on. */
  join(peer: number): void {
    if (!this.#places.has(peer)) this.#places.set(peer, { next: this.#end, confirmed: this.#end })
  }

  leave(peer: number): void {
    this.#places.delete(peer)
    this.#trim()
  }

  /** Gives those for whom there was no more room. */
  add(row: R, bytes: number, atMs: number): readonly number[] {
    if (this.#places.size === 0) return []
    this.#items.push({ row, bytes, atMs })
    this.#bytes += bytes
    return this.#bytes > OUTBOX_BYTES_MAX ? this.#makeRoom() : []
  }

  /** What goes to a replica next; undefined: nothing, or what it was sent is not confirmed yet. */
  take(peer: number): Parcel<R> | undefined {
    const place = this.#places.get(peer)
    if (place === undefined || place.next > place.confirmed || place.next === this.#end) {
      return undefined
    }
    const { parcel, end } = this.#parcelAt(place.next)
    place.next = end
    return parcel
  }

  confirmed(peer: number): void {
    const place = this.#places.get(peer)
    if (place === undefined) return
    place.confirmed = place.next
    this.#trim()
  }

  /** Nothing of what waits for it is offered again. */
  lost(peer: number): void {
    const place = this.#places.get(peer)
    if (place === undefined) return
    place.next = this.#end
    place.confirmed = this.#end
    this.#trim()
  }

  /** When the oldest row that it has not confirmed was written; undefined: it has all. */
  oldestMs(peer: number): number | undefined {
    const place = this.#places.get(peer)
    return place && this.#items[place.confirmed - this.#first]?.atMs
  }

  #parcelAt(from: number): { readonly parcel: Parcel<R>; readonly end: number } {
    const latest = this.#latest
    if (latest?.parcel.first === from) return latest
    const rows: R[] = []
    let bytes = 0
    for (let i = from - this.#first; i < this.#items.length; i++) {
      const item = this.#items[i] as Item<R>
      bytes += item.bytes
      if (rows.length > 0 && (bytes > BLOCK_BYTES_MAX || rows.length >= BLOCK_ROWS_MAX)) break
      rows.push(item.row)
    }
    this.#latest = { parcel: { first: from, rows }, end: from + rows.length }
    return this.#latest
  }

  /** Half of it goes, with those who still wait for that. */
  #makeRoom(): readonly number[] {
    let keepFrom = this.#first
    let bytes = this.#bytes
    while (bytes > OUTBOX_BYTES_MAX / 2 && keepFrom < this.#end) {
      bytes -= (this.#items[keepFrom - this.#first] as Item<R>).bytes
      keepFrom += 1
    }
    const behind = [...this.#places].filter(([, { confirmed }]) => confirmed < keepFrom)
    for (const [peer] of behind) this.lost(peer)
    return behind.map(([peer]) => peer)
  }

  /** What all have confirmed. */
  #trim(): void {
    let least = this.#end
    for (const { confirmed } of this.#places.values()) least = Math.min(least, confirmed)
    const done = least - this.#first
    if (done === 0) return
    for (let i = 0; i < done; i++) this.#bytes -= (this.#items[i] as Item<R>).bytes
    this.#items = this.#items.slice(done)
    this.#first = least
    if (this.#latest !== undefined && this.#latest.parcel.first < least) this.#latest = undefined
  }
}
