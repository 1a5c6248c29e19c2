/**
 * The change feed workload. After recovery, every subscriber must have resolved the latest version.
 */

import type { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import type { VersionObserver } from '../../engine/checkers/regions/version-observer.ts'
import type { Violation } from '../../engine/report.ts'
import type { World } from '../../engine/world/world.ts'
import { checkFeed } from '../checkers/feed.ts'
import { FeedSubscriber } from './feed-subscriber.ts'

export class FeedWorkload {
  readonly #versions: () => VersionObserver
  readonly #subscribers: readonly FeedSubscriber[]

  constructor(
    world: World,
    router: () => FlareRouter | undefined,
    versions: () => VersionObserver,
    count: number,
  ) {
    const { scheduler, randomness } = world
    this.#versions = versions
    this.#subscribers = Array.from({ length: count }, (_, i) => {
      const name = `l${i + 1}`
      return new FeedSubscriber(scheduler, randomness.stream('listener', name), name, router)
    })
  }

  start(): void {
    for (const subscriber of this.#subscribers) subscriber.open()
  }

  stop(): void {
    for (const subscriber of this.#subscribers) subscriber.stop()
  }

  /** Returns the liveness conditions that are still unmet. */
  unmet(): readonly string[] {
    const newest = this.#versions().newest
    return this.#subscribers.every(({ resolved }) => resolved >= newest)
      ? []
      : [`a feed subscriber has not resolved ${newest}`]
  }

  get receivedChanges(): number {
    const streams = this.#subscribers.flatMap((subscriber) => subscriber.streams)
    return streams.reduce((sum, { changes }) => sum + changes.length, 0)
  }

  check(): Violation[] {
    const streams = this.#subscribers.flatMap((subscriber) => subscriber.streams)
    return checkFeed(streams, this.#versions())
  }
}
