/**
 * Gives the space of dead versions back to the disk, where it is worth the writing: when they are many beside the
 * living. A little later than the deletions, which are lazy and must be on disk to count. The cut log needs nobody:
 * the store meets it again with each of its flushes.
 */

import type { RevisionId } from '../../../core/mvcc/revision.ts'
import type { Context } from '../../../runtime/actor.ts'
import type { GroupKeys } from '../../../storage/keyspace.ts'
import type { GroupLimits } from '../../options.ts'

interface Span {
  readonly from: number
  readonly to: number
}

const TIMER = 'reclaim'
const LATER_MS = 250
/** One dead version to so many living keys: rewriting those is then paid for by what it frees. */
const LIVING_PER_DEAD = 4

export class Reclaim {
  readonly #keys: GroupKeys
  readonly #limits: GroupLimits
  /** Revisions between which versions were dropped that still take space. */
  #dead: Span | undefined
  #deadCount = 0
  #deadBytes = 0
  #livingKeys = 0
  #timed = false

  constructor(keys: GroupKeys, limits: GroupLimits) {
    this.#keys = keys
    this.#limits = limits
  }

  /** Entries of so many bytes were applied. */
  applied(bytes: number): void {
    this.#deadBytes += bytes
  }

  /** These versions are to go; they still lie in rows. */
  dropped(versions: readonly RevisionId[], livingKeys: number): void {
    for (const { main } of versions) this.#dead = joined(this.#dead, main, main + 1)
    this.#deadCount += versions.length
    this.#livingKeys = livingKeys
  }

  /** All that was dropped has gone from its rows. */
  scrubbed(context: Context): void {
    if (this.#deadAreDue) this.#soon(context)
  }

  ownsTimer(name: string): boolean {
    return name === TIMER
  }

  run(context: Context): void {
    this.#timed = false
    if (this.#dead !== undefined && this.#deadAreDue) {
      const { from, to } = this.#dead
      context.compact({ from: this.#keys.revision(from, 0), to: this.#keys.revision(to, 0) })
      this.#dead = undefined
      this.#deadCount = 0
      this.#deadBytes = 0
    }
  }

  get #deadAreDue(): boolean {
    const many = this.#deadCount * LIVING_PER_DEAD >= this.#livingKeys
    return many && this.#deadBytes >= this.#limits.reclaimBytes
  }

  #soon(context: Context): void {
    if (this.#timed) return
    this.#timed = true
    context.setTimer(TIMER, LATER_MS)
  }
}

function joined(span: Span | undefined, from: number, to: number): Span {
  if (span === undefined) return { from, to }
  return { from: Math.min(span.from, from), to: Math.max(span.to, to) }
}
