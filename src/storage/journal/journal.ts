/**
 * The journal's files: the newest is written, the oldest goes when the store behind has all of it on disk, and is written
 * again.
 */

import { randomInt } from 'node:crypto'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import type { StoreOp } from '../store.ts'
import { Echoes } from './echoes.ts'
import { newName, SPARE, syncDirectory } from './files.ts'
import { Segment, type Written } from './segment.ts'

/**
 * Less than LevelDB holds before it makes a table anyway, and drawn for each node: those of a group take the same bytes, and
 * would all make their tables at the same moment.
 */
export const SEGMENT_BYTES: number = randomInt(11 * 1024, 15 * 1024) * 1024
/** So that a group's kept log, in which every value stands once, lies in them. */
const KEPT = 4
/** Writers wait for the store behind when there are so many. */
const MOST = 16
const ROOM_BYTES = 2 * 1024 * 1024

export class Journal {
  readonly #directory: string
  readonly #segmentBytes: number
  /** One batch after the other is packed here: fresh memory costs more than filling it. */
  readonly #room = new Uint8Array(ROOM_BYTES)
  readonly #echoes = new Echoes()
  #number = 0
  #segments: readonly Segment[] = []
  #spare: Segment | undefined

  constructor(directory: string, segmentBytes: number) {
    this.#directory = directory
    this.#segmentBytes = segmentBytes
    this.#begin()
  }

  get oldest(): Segment | undefined {
    return this.#segments[0]
  }

  /** The file that should go; undefined: they are few enough. */
  get due(): Segment | undefined {
    return this.#segments.length > KEPT ? this.oldest : undefined
  }

  get isFull(): boolean {
    return this.#segments.length >= MOST
  }

  /** Resolves once the batch is on disk. One at a time. */
  async append(ops: readonly StoreOp[]): Promise<Written> {
    if (this.#newest.bytes >= this.#segmentBytes) {
      // An empty batch closes a file: whether its last ones are there could not be told otherwise.
      await this.#newest.append([], this.#room)
      this.#begin()
    }
    return this.#newest.append(this.#echoes.shorten(ops, this.#newest.bytes), this.#room)
  }

  /** Nothing that is only there is needed any more. */
  drop(segment: Segment): void {
    this.#segments = this.#segments.filter((it) => it !== segment)
    this.#spare?.close()
    segment.rename(join(this.#directory, SPARE))
    this.#spare = segment
  }

  /** All of them are dropped: nothing is left of it. */
  remove(): void {
    this.#spare?.close()
    rmSync(join(this.#directory, SPARE), { force: true })
    syncDirectory(this.#directory)
  }

  get #newest(): Segment {
    return this.#segments.at(-1) as Segment
  }

  #begin(): void {
    this.#number++
    this.#echoes.clear()
    const { name, sign } = newName(this.#number)
    const path = join(this.#directory, name)
    const segment = this.#spare?.renew(path, sign) ?? new Segment(path, sign)
    this.#spare = undefined
    syncDirectory(this.#directory)
    this.#segments = [...this.#segments, segment]
  }
}
