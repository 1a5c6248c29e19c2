/** Records which peers a test has blocked. */

import type { NodeName } from '../../base/ids.ts'

type Direction = 'in' | 'out' | 'both'

interface Blocked {
  readonly incoming: boolean
  readonly outgoing: boolean
}

/** Network fault injection for tests and `debug.faults`. */
export interface LinkFaults {
  /** Drops all traffic to the peer (`out`), from it (`in`), or both. */
  block(peer: NodeName, direction: Direction): void
  unblock(peer: NodeName): void
}

const NOT_BLOCKED: Blocked = { incoming: false, outgoing: false }

export class Faults implements LinkFaults {
  readonly #blocked = new Map<NodeName, Blocked>()
  readonly #onChange: (peer: NodeName, blocked: Blocked) => void

  constructor(onChange: (peer: NodeName, blocked: Blocked) => void) {
    this.#onChange = onChange
  }

  block(peer: NodeName, direction: Direction): void {
    const before = this.#blocked.get(peer) ?? NOT_BLOCKED
    const blocked = {
      incoming: before.incoming || direction !== 'out',
      outgoing: before.outgoing || direction !== 'in',
    }
    this.#blocked.set(peer, blocked)
    this.#onChange(peer, blocked)
  }

  unblock(peer: NodeName): void {
    this.#blocked.delete(peer)
    this.#onChange(peer, NOT_BLOCKED)
  }

  has(peer: NodeName): boolean {
    return this.#blocked.has(peer)
  }
}
