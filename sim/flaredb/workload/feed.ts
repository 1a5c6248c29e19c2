/** Listeners to all changes, while clients write and everything breaks: in the end each has come up to the newest. */

import type { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import type { Finding } from '../../engine/checkers/violation.ts'
import { checkFeed } from '../checkers/feed.ts'
import type { Truth } from '../checkers/version-observer.ts'
import { Listener } from './feed-subscriber.ts'
import type { World } from '../../engine/world/world.ts'

export class FeedPart {
  readonly #truth: () => Truth
  readonly #listeners: readonly Listener[]

  constructor(
    world: World,
    calls: () => FlareRouter | undefined,
    truth: () => Truth,
    count: number,
  ) {
    const { kernel, randomness } = world
    this.#truth = truth
    this.#listeners = Array.from({ length: count }, (_, i) => {
      const name = `l${i + 1}`
      return new Listener(kernel, randomness.stream('listener', name), name, calls)
    })
  }

  start(): void {
    for (const listener of this.#listeners) listener.open()
  }

  stop(): void {
    for (const listener of this.#listeners) listener.stop()
  }

  /** What still keeps it from being at rest. */
  lacking(): readonly string[] {
    const newest = this.#truth().newest
    return this.#listeners.every(({ resolved }) => resolved >= newest)
      ? []
      : [`a listener has not come up to ${newest}`]
  }

  get told(): number {
    const stretches = this.#listeners.flatMap((listener) => listener.stretches)
    return stretches.reduce((sum, { told }) => sum + told.length, 0)
  }

  judge(): Finding[] {
    const stretches = this.#listeners.flatMap((listener) => listener.stretches)
    return checkFeed(stretches, this.#truth())
  }
}
