/** The results of one round's queries that do not depend on their caller. Their watchers share them, and their cost. */

import type { Value } from './send-buffer.ts'
import type { Grant, Subscriber } from './subscriber.ts'

export interface SharedResult {
  readonly value: Value
  /** The step of the state that it shows. */
  readonly step: number
  /** The time of the query. */
  readonly us: number
}

const keyOf = ({ request: { access, name, input } }: Subscriber): string =>
  `${access?.permission} ${name} ${input}`

export class SharedResults {
  readonly #results = new Map<string, SharedResult>()
  readonly #watchers = new Map<string, number>()

  constructor(subscribers: Iterable<Subscriber>) {
    for (const subscriber of subscribers) {
      if (subscriber.request.type !== 'watch') continue
      const key = keyOf(subscriber)
      this.#watchers.set(key, 1 + (this.#watchers.get(key) ?? 0))
    }
  }

  /** Handlers run between a round's jobs, so a member with a later grant may have been shut out of the state shown. */
  get(subscriber: Subscriber, { step }: Pick<Grant, 'step'>): SharedResult | undefined {
    const result =
      subscriber.request.type === 'watch' ? this.#results.get(keyOf(subscriber)) : undefined
    return result !== undefined && step <= result.step ? result : undefined
  }

  set(subscriber: Subscriber, result: SharedResult): void {
    this.#results.set(keyOf(subscriber), result)
  }

  /** The number of members with this one's query and input. */
  watchersOf(subscriber: Subscriber): number {
    return this.#watchers.get(keyOf(subscriber)) ?? 1
  }

  clear(): void {
    this.#results.clear()
  }
}
