/** The state of a shard as plain data, for status pages and metrics. */

import type { Cell, CellState } from './cell.ts'
import type { DeadLetter, DeadLetterReason } from './dead-letters.ts'

export interface ActorInfo {
  readonly kind: string
  readonly key: string
  readonly state: CellState
  readonly generation: number
  /** Restarts within the period of its restart policy. */
  readonly restarts: number
  /** The message of the last error that it threw; empty if there was none. */
  readonly failure: string
  readonly inputs: number
  readonly busyUs: number
  readonly longestUs: number
  /** Queued inputs. */
  readonly depth: number
  readonly maxDepth: number
  /** The result of `Actor.inspect`. */
  readonly detail: object
}

export interface ShardInfo {
  readonly node: string
  readonly shard: number
  readonly turns: number
  readonly inputs: number
  /** The number of the last write batch. */
  readonly batch: number
  /** Bytes of writes that wait for a batch. */
  readonly queuedBytes: number
  /** Messages and continuations that wait for a batch to become durable. */
  readonly buffered: number
  readonly pendingRequests: number
  readonly openPorts: number
  readonly actors: readonly ActorInfo[]
  readonly deadLetters: {
    readonly counts: Readonly<Partial<Record<DeadLetterReason, number>>>
    readonly recent: readonly DeadLetter[]
  }
}

export function inspectCell(cell: Cell): ActorInfo {
  return {
    kind: cell.address.kind,
    key: cell.address.key,
    state: cell.state,
    generation: cell.generation,
    restarts: cell.restarts.count,
    failure: cell.failure,
    ...cell.stats,
    depth: cell.mailbox.size,
    detail: cell.actor?.inspect?.() ?? {},
  }
}
