/** The committed rows that a host has in memory: the records of its active actors, and cursors. */

import type { KeyText } from '../../base/bytes.ts'
import { type ActorRecord, recordBytes } from './record.ts'

/** A record, or a cursor. */
export type RowValue = ActorRecord | number

interface Entry {
  readonly value: RowValue
  readonly bytes: number
  readonly usedMs: number
}

const ENTRY_BYTES = 128

export class RowCache {
  /** The number of records of each kind. */
  readonly active = new Map<string, number>()
  /** Least recently used first. */
  readonly #entries = new Map<KeyText, Entry>()
  #bytes = 0

  get bytes(): number {
    return this.#bytes
  }

  get(row: KeyText): RowValue | undefined {
    return this.#entries.get(row)?.value
  }

  set(row: KeyText, value: RowValue, usedMs: number): void {
    const bytes = ENTRY_BYTES + row.length + (typeof value === 'number' ? 0 : recordBytes(value))
    const old = this.#entries.get(row)
    if (old === undefined) this.#count(row, value, 1)
    else this.#entries.delete(row)
    this.#entries.set(row, { value, bytes, usedMs })
    this.#bytes += bytes - (old?.bytes ?? 0)
  }

  /** Evicts up to `maxRows` rows that exceed `maxBytes` or were last used by `idleMs`. Returns how many. */
  evict(maxBytes: number, idleMs: number, maxRows: number): number {
    let rows = 0
    for (const [row, { value, bytes, usedMs }] of this.#entries) {
      if (rows === maxRows || (this.#bytes <= maxBytes && usedMs > idleMs)) break
      this.#entries.delete(row)
      this.#bytes -= bytes
      this.#count(row, value, -1)
      rows++
    }
    return rows
  }

  *records(): Generator<readonly [row: KeyText, record: ActorRecord]> {
    for (const [row, { value }] of this.#entries) if (typeof value !== 'number') yield [row, value]
  }

  #count(row: KeyText, value: RowValue, change: number): void {
    if (typeof value === 'number') return
    const kind = row.slice(0, row.indexOf('/'))
    const count = (this.active.get(kind) ?? 0) + change
    if (count === 0) this.active.delete(kind)
    else this.active.set(kind, count)
  }
}
