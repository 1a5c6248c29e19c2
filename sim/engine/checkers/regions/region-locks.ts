/**
 * Checks transaction locks: replicas hold the same locks at the same applied index, all locks are
 * within the region, and a released lock never reappears. A snapshot can reflect locks from beyond
 * its index, so its receiver is checked only after it has applied all entries that existed at the
 * time.
 */

import type { RegionInspection } from '../../../../src/actors/flaredb/region/status.ts'
import type { LockTable } from '../../../../src/core/flaredb/region/lock-table.ts'
import type { Violation } from '../../report.ts'
import { hashBytes, hashText, mixWords } from '../../world/hash.ts'
import { contains } from '../keys.ts'
import { keyText } from '../timeline.ts'

const FULL_RANGE = { from: new Uint8Array(0), to: new Uint8Array(0) }
/** Number of applied indexes for which lock hashes are kept. */
const RETAINED_HASHES = 400

interface PeerState {
  readonly self: number
  applied: number
  /** The applied index from which the peer's locks can be checked. */
  checkFrom: number
  /**
   * The epoch version that the sets below belong to. A merge can bring back locks that a split
   * removed.
   */
  version: number
  held: Set<string>
  readonly released: Set<string>
}

interface RegionState {
  /** The highest log index of any peer. */
  highestIndex: number
  readonly peers: Map<string, PeerState>
  /** Lock table hashes by applied index. */
  readonly locks: Map<number, { readonly hash: number; readonly node: string }>
}

export class LockChecker {
  readonly #violations: Violation[]
  readonly #regions = new Map<number, RegionState>()

  constructor(violations: Violation[]) {
    this.#violations = violations
  }

  observe(node: string, id: number, { raft, state }: RegionInspection, atUs: number): void {
    const region = this.#region(id)
    const { lastIndex, baseIndex } = raft.core.log
    region.highestIndex = Math.max(region.highestIndex, lastIndex)
    const peer = this.#peer(region, node, raft.core.self)
    const { appliedIndex } = state
    // The peer installed a snapshot or was just created.
    if (baseIndex > peer.applied) peer.checkFrom = region.highestIndex
    const { version } = state.descriptor.epoch
    // The peer restarted from an earlier state, or its range changed.
    if (appliedIndex < peer.applied || version !== peer.version) reset(peer, version)
    const moved = appliedIndex !== peer.applied
    peer.applied = appliedIndex
    if (!moved || appliedIndex < peer.checkFrom) return
    this.#compare(region, id, node, state, atUs)
    const problem = scanLocks(peer, state)
    if (problem === undefined) return
    const message = `region ${id} on ${node} holds ${problem}`
    this.#violations.push({ invariant: 'region.locks', message, atUs })
  }

  #compare(
    { locks }: RegionState,
    id: number,
    node: string,
    state: RegionInspection['state'],
    atUs: number,
  ): void {
    const hash = hashOf(state.locks)
    const other = locks.get(state.appliedIndex)
    if (other === undefined) {
      locks.set(state.appliedIndex, { hash, node })
      locks.delete(state.appliedIndex - RETAINED_HASHES)
    } else if (other.hash !== hash) {
      const message = `the locks of region ${id} differ between ${node} and ${other.node} at index ${state.appliedIndex}`
      this.#violations.push({ invariant: 'region.locks', message, atUs })
    }
  }

  #region(id: number): RegionState {
    let region = this.#regions.get(id)
    if (region === undefined) {
      region = { highestIndex: 0, peers: new Map(), locks: new Map() }
      this.#regions.set(id, region)
    }
    return region
  }

  #peer({ peers }: RegionState, node: string, self: number): PeerState {
    let peer = peers.get(node)
    if (peer?.self !== self) {
      peer = {
        self,
        applied: -1,
        checkFrom: 0,
        version: 0,
        held: new Set(),
        released: new Set(),
      }
      peers.set(node, peer)
    }
    return peer
  }
}

function reset(peer: PeerState, version: number): void {
  peer.version = version
  peer.held.clear()
  peer.released.clear()
}

/** Updates the peer's lock sets and describes a lock that it must not hold, if any. */
function scanLocks(peer: PeerState, { locks, descriptor }: RegionInspection['state']) {
  const held = new Set<string>()
  let problem: string | undefined
  locks.walk(FULL_RANGE, ({ key, startTs }) => {
    const name = `${keyText(key)} for ${startTs}`
    held.add(name)
    if (!contains(descriptor, key)) problem = `${name}, which is outside its range`
    else if (peer.released.has(name)) problem = `${name} again`
    return problem === undefined
  })
  for (const name of peer.held) if (!held.has(name)) peer.released.add(name)
  peer.held = held
  return problem
}

function hashOf(locks: LockTable): number {
  let hash = 0
  locks.walk(FULL_RANGE, ({ key, startTs, minCommitTs, ttlMs }) => {
    hash = mixWords(mixWords(hash, hashBytes(key)), hashText(`${startTs} ${minCommitTs} ${ttlMs}`))
    return true
  })
  return hash
}
