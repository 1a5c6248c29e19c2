/** Tells whether a decision of `authorize` still holds, from what it has read and what handlers have changed since. */

import { stateMember, WHOLE_STATE, wholeCollection } from '../../../core/durable/end-users.ts'
import type { ActorRecord } from '../../../core/durable/record.ts'

/** Beyond this, all decisions are made again. */
const MAX_PARTS = 4096

/** What a decision has read, and when. */
export interface Basis {
  readonly reads: readonly string[]
  readonly step: number
}

export class Changes {
  /** The number of handlers that have run. */
  step = 0
  /** For each part that a decision has read, a step since which it has not changed. */
  readonly #unchangedSince = new Map<string, number>()
  #resetAt = 0
  /** Since the last handler, parts that decisions have read were dropped, so the next may change one unnoticed. */
  #hasForgotten = false

  basisOf(reads: readonly string[]): Basis {
    if (this.#unchangedSince.size > MAX_PARTS) {
      this.#unchangedSince.clear()
      this.#hasForgotten = true
    }
    for (const part of reads)
      if (!this.#unchangedSince.has(part)) this.#unchangedSince.set(part, this.step)
    return { reads, step: this.step }
  }

  holds(basis: Basis | undefined): boolean {
    if (basis === undefined || basis.step < this.#resetAt) return false
    return basis.reads.every((part) => (this.#unchangedSince.get(part) ?? Infinity) <= basis.step)
  }

  /** Takes the parts that a handler has changed, or undefined for all. Returns whether a decision may have read one. */
  add(parts: readonly string[] | undefined): boolean {
    this.step++
    if (parts === undefined) this.#resetAt = this.step
    const read = parts?.filter((part) => this.#unchangedSince.has(part))
    for (const part of read ?? []) this.#unchangedSince.set(part, this.step)
    const mayBeRead = this.#hasForgotten || read?.length !== 0
    this.#hasForgotten = false
    return mayBeRead
  }
}

/** `members` are those of the state that have changed. Undefined stands for all, also in the result. */
export function changedParts(
  before: ActorRecord,
  after: ActorRecord,
  members: readonly string[] | undefined,
): string[] | undefined {
  if (members === undefined || after.stateVersion === 0) return undefined
  const parts = members.length === 0 ? [] : [WHOLE_STATE, ...members.map(stateMember)]
  for (const table of [...before.collections, ...after.collections]) {
    const isSame = before.collections.includes(table) && after.collections.includes(table)
    if (!isSame) parts.push(wholeCollection(table.name))
  }
  return parts
}
