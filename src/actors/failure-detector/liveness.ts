/** Tracks the liveness of remote shards from their heartbeats. */

/** `restarted`: the shard's generation changed, whether or not it was silent in between. */
export type Liveness = 'silent' | 'resumed' | 'restarted' | 'delayed'

export interface LivenessChange {
  readonly node: string
  readonly shard: number
  readonly state: Liveness
}

interface ShardState {
  readonly node: string
  readonly shard: number
  /** 0 until the first heartbeat. */
  generation: number
  lastHeartbeatMs: number
  /** When a heartbeat was last known to be held up on the link. */
  delayedMs: number
  silent: boolean
}

/** Another shard's frames must not hide a dead one for more than this many timeouts. */
const MAX_DELAY_TIMEOUTS = 10

export const shardId = (node: string, shard: number): string => `${node} ${shard}`

export class LivenessTracker {
  readonly #timeoutMs: number
  readonly #shards = new Map<string, ShardState>()

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs
  }

  /** Starts monitoring a shard, which then has one full timeout to send a heartbeat. */
  monitor(node: string, shard: number, nowMs: number): ShardState {
    const id = shardId(node, shard)
    let state = this.#shards.get(id)
    if (state === undefined) {
      state = {
        node,
        shard,
        generation: 0,
        lastHeartbeatMs: nowMs,
        delayedMs: nowMs,
        silent: false,
      }
      this.#shards.set(id, state)
    }
    return state
  }

  recordHeartbeat(
    node: string,
    shard: number,
    generation: number,
    nowMs: number,
  ): LivenessChange | undefined {
    const state = this.monitor(node, shard, nowMs)
    const { silent, generation: previous } = state
    state.lastHeartbeatMs = nowMs
    state.silent = false
    state.generation = generation
    if (previous !== 0 && previous !== generation) return { node, shard, state: 'restarted' }
    return silent ? { node, shard, state: 'resumed' } : undefined
  }

  /** Stops monitoring all shards of a node, and returns their `shardId`s. */
  forget(node: string): readonly string[] {
    const ids = [...this.#shards].flatMap(([id, state]) => (state.node === node ? [id] : []))
    for (const id of ids) this.#shards.delete(id)
    return ids
  }

  /** Restarts the timeout of a node's live shards, and returns them. */
  recordDelay(node: string, nowMs: number): readonly LivenessChange[] {
    const changes: LivenessChange[] = []
    for (const state of this.#shards.values()) {
      if (state.node !== node || state.silent) continue
      if (nowMs - state.lastHeartbeatMs > MAX_DELAY_TIMEOUTS * this.#timeoutMs) continue
      state.delayedMs = nowMs
      changes.push({ node, shard: state.shard, state: 'delayed' })
    }
    return changes
  }

  /** Returns the shards that have become silent since the last call. */
  detectSilence(nowMs: number): readonly LivenessChange[] {
    const changes: LivenessChange[] = []
    for (const state of this.#shards.values()) {
      if (nowMs < this.#silenceMs(state)) continue
      state.silent = true
      changes.push({ node: state.node, shard: state.shard, state: 'silent' })
    }
    return changes
  }

  /** When the next shard becomes silent if no heartbeat arrives, or infinity. */
  nextSilenceMs(): number {
    return Math.min(...[...this.#shards.values()].map((state) => this.#silenceMs(state)))
  }

  #silenceMs({ silent, lastHeartbeatMs, delayedMs }: ShardState): number {
    if (silent) return Number.POSITIVE_INFINITY
    return Math.max(lastHeartbeatMs, delayedMs) + this.#timeoutMs + 1
  }

  isSilent(node: string, shard: number): boolean {
    return this.#shards.get(shardId(node, shard))?.silent ?? false
  }
}
