
import type { NodeName } from '../../base/ids.ts'
import type { LinkPeer } from '../link.ts'

interface Traffic {
  sentBytes: number
  receivedBytes: number
  droppedFrames: number
}

/** Traffic per peer, summed over all its connections. */
class TrafficCounters {
  readonly #byPeer = new Map<NodeName, Traffic>()

  of(name: NodeName): Traffic {
    let traffic = this.#byPeer.get(name)
    if (traffic === undefined) {
      traffic = { sentBytes: 0, receivedBytes: 0, droppedFrames: 0 }
      this.#byPeer.set(name, traffic)
    }
    return traffic
  }

  rows(connected: (name: NodeName) => boolean): LinkPeer[] {
    return [...this.#byPeer].map(([name, traffic]) => ({
      name,
      connected: connected(name),
      ...traffic,
    }))
  }
}
