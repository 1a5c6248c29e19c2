/** Tracks the watchers of one stream and their positions, so that a new session can resume them. */

import type { WatchCreate, WatchResponse } from '../../../core/chainfire/watch/types.ts'

interface PendingCreate {
  readonly request: WatchCreate
  /** The request recreates a watcher, so the consumer already has a `created` response. */
  readonly isReplay: boolean
}

interface Watcher {
  readonly request: WatchCreate
  nextRevision: number
}

export class WatchResume {
  /** In request order, which is also the order of the responses. */
  #pendingCreates: PendingCreate[] = []
  readonly #pendingCancels = new Set<number>()
  readonly #watchers = new Map<number, Watcher>()

  onCreate(request: WatchCreate): void {
    this.#pendingCreates.push({ request, isReplay: false })
  }

  onCancel(watchId: number): void {
    this.#pendingCancels.add(watchId)
  }

  /** Returns false if the response is a duplicate that must not be delivered. */
  onResponse(response: WatchResponse): boolean {
    if (response.created) return this.#onCreated(response)
    const { header, watchId, events } = response
    const watcher = this.#watchers.get(watchId)
    if (response.canceled) {
      this.#watchers.delete(watchId)
      this.#pendingCancels.delete(watchId)
    } else if (watcher !== undefined && !response.fragment) {
      const revision = events.at(-1)?.kv.modRevision ?? header.revision
      watcher.nextRevision = Math.max(watcher.nextRevision, revision + 1)
    }
    return true
  }

  /** Returns the requests that restore the stream. The caller must send them, creates first. */
  replay(): { readonly creates: readonly WatchCreate[]; readonly cancels: readonly number[] } {
    const replays = [...this.#watchers].map(([watchId, { request, nextRevision }]) => ({
      request: { ...request, watchId, startRevision: nextRevision },
      isReplay: true,
    }))
    this.#pendingCreates = [...replays, ...this.#pendingCreates.filter(({ isReplay }) => !isReplay)]
    return {
      creates: this.#pendingCreates.map(({ request }) => request),
      cancels: [...this.#pendingCancels].filter((watchId) => this.#watchers.has(watchId)),
    }
  }

  #onCreated({ header, watchId, canceled }: WatchResponse): boolean {
    const pending = this.#pendingCreates.shift()
    if (pending === undefined || canceled) return true
    const { request, isReplay } = pending
    const nextRevision = request.startRevision === 0 ? header.revision + 1 : request.startRevision
    this.#watchers.set(watchId, { request, nextRevision })
    return !isReplay
  }
}
