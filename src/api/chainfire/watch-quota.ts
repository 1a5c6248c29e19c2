/** Bounds the number of watchers, and with it their memory, on a thread and on each of its streams. */

import type { WatchCreate } from './router/chainfire.ts'

/** About the memory of a watcher with short keys. Longer keys count as further watchers. */
const WATCHER_BYTES = 1024

/** One stream's share of the quota. */
export interface StreamQuota {
  /** Returns the function that gives the watcher's share back, or else the reason to reject it. */
  take(request: WatchCreate): (() => void) | string
  /** Gives back the shares of all the stream's watchers. */
  close(): void
}

export class WatchQuota {
  readonly #maxWatchers: number
  #used = 0

  constructor(maxWatchers: number) {
    this.#maxWatchers = maxWatchers
  }

  /** A stream gets at most half, so that one client that leaks watchers does not lock out the others. */
  open(): StreamQuota {
    let used = 0
    const add = (watchers: number): void => {
      used += watchers
      this.#used += watchers
    }
    return {
      take: ({ key, rangeEnd }) => {
        const weight = 1 + Math.floor((key.length + rangeEnd.length) / WATCHER_BYTES)
        if (used + weight > this.#maxWatchers / 2) return tooMany('stream')
        if (this.#used + weight > this.#maxWatchers) return tooMany('server')
        add(weight)
        // After `close` there is nothing left to give back.
        return () => add(-Math.min(weight, used))
      },
      close: () => add(-used),
    }
  }
}

const tooMany = (where: string): string =>
  `etcdserver: too many watchers on this ${where}; cancel unused watches, or raise limits.maxWatchers`
