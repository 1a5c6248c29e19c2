/**
 * The leader's view of one follower, and its flow control, as in etcd/raft's `tracker.Progress`.
 *
 * - `probe`: the end of the follower's log is unknown. One append is sent per response or heartbeat
 *   response. An accepted append leads to `replicate`.
 * - `replicate`: appends are pipelined up to the inflight limits. A rejection or a lost connection
 *   leads to `probe`.
 * - `snapshot`: the next entry has been compacted, and appends pause until a snapshot is sent or
 *   fails.
 *
 * `match` is confirmed in this term and never decreases. `next` is an estimate above it.
 */

import { assert } from '../../base/assert.ts'
import type { PeerId } from '../../base/ids.ts'
import type { FollowerStatus, RaftConfig } from './types.ts'

type InflightLimits = Pick<RaftConfig, 'maxAppendBytes' | 'maxInflight' | 'maxInflightBytes'>

/**
 * The byte limits grow by this factor for a follower that acknowledges the larger window within one
 * tick, so heartbeats are not delayed much. The default limits suit slow networks, but would not
 * let a follower catch up under load.
 */
const FAST_FOLLOWER_SCALE = 2

interface Inflight {
  readonly lastIndex: number
  readonly bytes: number
}

export class Progress {
  readonly peer: PeerId
  state: 'probe' | 'replicate' | 'snapshot' = 'probe'
  match = 0
  next: number
  /** The follower has responded since the last quorum check. */
  active: boolean
  /** A probe is in flight. */
  probeSent = false
  /** The highest commit index sent to this follower. */
  sentCommit = 0
  /** The latest read round that it has acknowledged. */
  round = 0
  /** The pending `fetch-log` effect for this follower. */
  fetching: { readonly token: number; readonly from: number } | undefined
  /** Unacknowledged appends, oldest first. */
  #inflights: Inflight[] = []
  #inflightBytes = 0
  /** Bytes acknowledged since the last tick. */
  #acceptedBytes = 0
  #scale = 1
  readonly #limits: InflightLimits

  constructor(peer: PeerId, next: number, active: boolean, limits: InflightLimits) {
    this.peer = peer
    this.next = next
    this.active = active
    this.#limits = limits
  }

  get inflight(): number {
    return this.#inflights.length
  }

  /** Whether flow control forbids another append. */
  get paused(): boolean {
    if (this.state === 'snapshot') return true
    if (this.state === 'probe') return this.probeSent
    return this.#inflights.length >= this.#limits.maxInflight || this.#freeBytes <= 0
  }

  /** The size limit of the next append. It exceeds `maxAppendBytes` only within the window. */
  get appendBytes(): number {
    const { maxAppendBytes } = this.#limits
    return Math.max(maxAppendBytes, Math.min(maxAppendBytes * this.#scale, this.#freeBytes))
  }

  get #freeBytes(): number {
    return this.#limits.maxInflightBytes * this.#scale - this.#inflightBytes
  }

  tick(): void {
    this.#scale =
      this.#acceptedBytes >= this.#limits.maxInflightBytes * FAST_FOLLOWER_SCALE
        ? FAST_FOLLOWER_SCALE
        : 1
    this.#acceptedBytes = 0
  }

  becomeProbe(next: number): void {
    this.state = 'probe'
    this.next = Math.max(next, this.match + 1)
    this.probeSent = false
    this.#resetInflights()
  }

  becomeReplicate(): void {
    this.state = 'replicate'
    this.next = this.match + 1
    this.probeSent = false
    this.#resetInflights()
  }

  becomeSnapshot(): void {
    this.state = 'snapshot'
    this.#resetInflights()
  }

  #resetInflights(): void {
    this.fetching = undefined
    this.#inflights.length = 0
    this.#inflightBytes = 0
  }

  /** Records a sent append. For an empty one, `lastIndex` is `next - 1`. */
  onSent(lastIndex: number, bytes: number): void {
    if (this.state === 'probe') {
      this.probeSent = true
    } else if (lastIndex >= this.next) {
      assert(!this.paused, 'no append is sent while paused')
      this.#inflights.push({ lastIndex, bytes })
      this.#inflightBytes += bytes
      this.next = lastIndex + 1
    }
  }

  /** Records that the follower has persisted up to `index`. Returns whether `match` advanced. */
  maybeUpdate(index: number): boolean {
    let done = 0
    for (const { lastIndex, bytes } of this.#inflights) {
      if (lastIndex > index) break
      this.#inflightBytes -= bytes
      this.#acceptedBytes += bytes
      done++
    }
    if (done > 0) this.#inflights.splice(0, done)
    if (index <= this.match) return false
    this.match = index
    this.next = Math.max(this.next, index + 1)
    return true
  }

  /**
   * Handles the rejection of the append after `prevIndex`; the logs may match at `hint`. Returns
   * false if the response is stale.
   */
  maybeDecrement(prevIndex: number, hint: number): boolean {
    if (this.state === 'snapshot' || prevIndex <= this.match) return false
    if (this.state === 'probe' && prevIndex !== this.next - 1) return false
    this.becomeProbe(this.state === 'replicate' ? this.match + 1 : Math.min(prevIndex, hint + 1))
    return true
  }

  /** Allows another probe, in case the previous one was lost. */
  onHeartbeatResponse(): void {
    this.active = true
    this.probeSent = false
  }

  status(down: boolean): FollowerStatus {
    const { peer, match, next, state, active } = this
    return { peer, match, next, state, active, down }
  }
}
