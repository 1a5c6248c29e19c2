/**
 * An actor's queue of inputs, in three priority lanes.
 *
 * Messages are bounded per lane by count and by estimated size; a full lane rejects new messages
 * and keeps the queued ones. Continuations are always accepted, because the actor itself requested
 * them.
 */

import { Fifo } from '../base/fifo.ts'
import type { MessageEnvelope, RequestEnvelope } from './codec.ts'
import type { LaneLimit } from './limits.ts'
import type { Address, Lane } from './protocol.ts'

export type Input =
  | {
      readonly type: 'message'
      readonly envelope: MessageEnvelope | RequestEnvelope
      readonly bytes: number
    }
  /** Belongs to one generation. Messages and overflow notices survive a restart. */
  | { readonly type: 'continuation'; readonly run: () => void }
  | { readonly type: 'overflow'; readonly kind: string; readonly senders: Map<string, Address> }

const LANES: readonly Lane[] = ['system', 'consensus', 'normal']

/** A waiting lane goes first once this many inputs of other lanes have been taken. */
const MAX_OVERTAKES = { consensus: 3, normal: 15 } as const

class LaneQueue {
  readonly inputs = new Fifo<Input>()
  messages = 0
  bytes = 0
  /** The inputs of other lanes that were taken while its first one waited. */
  overtakes = 0

  onTaken(from: LaneQueue): void {
    this.overtakes = from === this || this.inputs.size === 0 ? 0 : this.overtakes + 1
  }

  uncount(input: Input): void {
    if (input.type !== 'message') return
    this.messages--
    this.bytes -= input.bytes
  }
}

export class Mailbox {
  readonly #limits: Readonly<Record<Lane, LaneLimit>>
  readonly #lanes: Readonly<Record<Lane, LaneQueue>> = {
    system: new LaneQueue(),
    consensus: new LaneQueue(),
    normal: new LaneQueue(),
  }

  constructor(limits: Readonly<Record<Lane, LaneLimit>>) {
    this.#limits = limits
  }

  get size(): number {
    return this.urgent + this.#lanes.normal.inputs.size
  }

  /** The number of inputs in the system and consensus lanes. */
  get urgent(): number {
    return this.#lanes.system.inputs.size + this.#lanes.consensus.inputs.size
  }

  /** Queues a message. Returns false if the lane is full. */
  offer(lane: Lane, envelope: MessageEnvelope | RequestEnvelope): boolean {
    const queue = this.#lanes[lane]
    const limit = this.#limits[lane]
    const bytes = estimateSize(envelope.message)
    const full = queue.messages >= limit.messages || queue.bytes + bytes > limit.bytes
    // An empty lane accepts any size; otherwise an oversized message could never be delivered.
    if (full && queue.messages > 0) return false
    queue.messages++
    queue.bytes += bytes
    queue.inputs.push({ type: 'message', envelope, bytes })
    return true
  }

  /** Queues an input that does not count against the limits. */
  push(lane: Lane, input: Exclude<Input, { type: 'message' }>): void {
    this.#lanes[lane].inputs.push(input)
  }

  /** Queues a continuation ahead of all other inputs. */
  pushFront(run: () => void): void {
    this.#lanes.system.inputs.unshift({ type: 'continuation', run })
    for (const lane of LANES) this.#lanes[lane].overtakes = 0
  }

  /**
   * Takes the input with the highest priority, unless a lower lane has waited too long. The count
   * spans turns, because a turn of slow inputs ends after a few of them.
   */
  take(): Input | undefined {
    const { consensus, normal } = this.#lanes
    const queue = this.#nextQueue()
    const input = queue.inputs.shift()
    if (input !== undefined) queue.uncount(input)
    consensus.onTaken(queue)
    normal.onTaken(queue)
    return input
  }

  /** Removes and returns the inputs that match. */
  remove(matches: (input: Input) => boolean): Input[] {
    return LANES.flatMap((lane) => {
      const removed = this.#lanes[lane].inputs.remove((input) => !matches(input))
      for (const input of removed) this.#lanes[lane].uncount(input)
      return removed
    })
  }

  #nextQueue(): LaneQueue {
    const { system, consensus, normal } = this.#lanes
    if (normal.inputs.size > 0 && normal.overtakes >= MAX_OVERTAKES.normal) return normal
    if (consensus.inputs.size > 0 && consensus.overtakes >= MAX_OVERTAKES.consensus)
      return consensus
    if (system.inputs.size > 0) return system
    return consensus.inputs.size > 0 ? consensus : normal
  }
}

const OBJECT_BYTES = 32
const MAX_DEPTH = 6
/** A longer array is estimated from about this many elements. */
const SAMPLES = 16

/** Estimates the memory that a value occupies, in bytes. */
export function estimateSize(value: unknown, depth = MAX_DEPTH): number {
  if (typeof value === 'string') return 8 + value.length
  if (typeof value !== 'object' || value === null) return 8
  if (ArrayBuffer.isView(value)) return OBJECT_BYTES + value.byteLength
  let total = OBJECT_BYTES
  if (depth === 0) return total
  if (Array.isArray(value)) {
    const step = Math.ceil(value.length / SAMPLES)
    // The offset within each step varies, because arrays often alternate keys and values.
    for (let i = 0, k = 0; i < value.length; i += step, k++) {
      total += estimateSize(value[Math.min(i + (k % step), value.length - 1)], depth - 1) * step
    }
    return total
  }
  const fields = value as Record<string, unknown>
  for (const name in fields) total += estimateSize(fields[name], depth - 1)
  return total
}
