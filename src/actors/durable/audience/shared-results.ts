/** The results of one round's queries that do not depend on their caller. Their watchers share them, and their cost. */

import type { Grant, Member } from './member.ts'
import type { Value } from './outlet.ts'

export interface SharedResult {
  readonly value: Value
  /** The step of the state that it shows. */
  readonly step: number
  /** The time of the query. */
  readonly us: number
}

const keyOf = ({ request: { access, name, input } }: Member): string =>
  `${access?.permission} ${name} ${input}`

export class SharedResults {
  readonly #results = new Map<string, SharedResult>()
  readonly #watchers = new Map<string, number>()

  constructor(members: Iterable<Member>) {
    for (const member of members) {
      if (member.request.type !== 'watch') continue
      const key = keyOf(member)
      this.#watchers.set(key, 1 + (this.#watchers.get(key) ?? 0))
    }
  }

  /** Handlers run between a round's jobs, so a member with a later grant may have been shut out of the state shown. */
  get(member: Member, { step }: Pick<Grant, 'step'>): SharedResult | undefined {
    const result = member.request.type === 'watch' ? this.#results.get(keyOf(member)) : undefined
    return result !== undefined && step <= result.step ? result : undefined
  }

  set(member: Member, result: SharedResult): void {
    this.#results.set(keyOf(member), result)
  }

  /** The number of members with this one's query and input. */
  watchersOf(member: Member): number {
    return this.#watchers.get(keyOf(member)) ?? 1
  }

  clear(): void {
    this.#results.clear()
  }
}
