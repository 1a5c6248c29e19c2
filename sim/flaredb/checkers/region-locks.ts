/**
 * Replicas that have applied the same entries hold the same locks, all of them on keys of the region; and a lock that
 * went, committed or taken back, never comes again, however late words of its transaction arrive. A snapshot may
 * bring locks of entries behind its own index, and miss what those take away: its receiver is looked at once it has
 * applied all that there was then.
 */

import type { RegionInspection } from '../../../src/actors/flaredb/region/status.ts'
import { EMPTY } from '../../../src/base/bytes.ts'
import { containsKey } from '../../../src/core/flaredb/region/descriptor.ts'
import type { LockTable } from '../../../src/core/flaredb/region/lock-table.ts'
import { hashBytes, hashText, mixWords } from '../../engine/world/hash.ts'
import type { Finding } from '../../engine/checkers/violation.ts'
import { keyText } from '../../engine/checkers/timeline.ts'

const EVERYTHING = { from: EMPTY, to: EMPTY }
/** Entries by which replicas that are compared may be apart. */
const KEPT = 400

interface Seen {
  readonly self: number
  applied: number
  /** From here on its locks are those of its entries alone. */
  wholeFrom: number
  /** The range for which the sets below are: what a split takes away, a merge may bring back. */
  version: number
  held: Set<string>
  readonly gone: Set<string>
}

interface Watched {
  /** Highest index of any peer's log. */
  highest: number
  readonly peers: Map<string, Seen>
  /** By applied index. */
  readonly locks: Map<number, { readonly hash: number; readonly node: string }>
}

export class RegionLocks {
  readonly #findings: Finding[]
  readonly #regions = new Map<number, Watched>()

  constructor(findings: Finding[]) {
    this.#findings = findings
  }

  see(node: string, id: number, { raft, state }: RegionInspection, atUs: number): void {
    const region = this.#region(id)
    const { lastIndex, baseIndex } = raft.core.log
    region.highest = Math.max(region.highest, lastIndex)
    const seen = this.#peer(region, node, raft.core.self)
    const { appliedIndex } = state
    // Its log no longer has what came after that: it is back by a snapshot, or was just born.
    if (baseIndex > seen.applied) seen.wholeFrom = region.highest
    const { version } = state.descriptor.epoch
    // It is back at what its disk had, or another range now.
    if (appliedIndex < seen.applied || version !== seen.version) forget(seen, version)
    const moved = appliedIndex !== seen.applied
    seen.applied = appliedIndex
    if (!moved || appliedIndex < seen.wholeFrom) return
    this.#compare(region, id, node, state, atUs)
    const wrong = lookThrough(seen, state)
    if (wrong === undefined) return
    const sentence = `region ${id} on ${node} holds ${wrong}`
    this.#findings.push({ promise: 'region.locks', sentence, atUs })
  }

  #compare(
    { locks }: Watched,
    id: number,
    node: string,
    state: RegionInspection['state'],
    atUs: number,
  ): void {
    const hash = hashOf(state.locks)
    const other = locks.get(state.appliedIndex)
    if (other === undefined) {
      locks.set(state.appliedIndex, { hash, node })
      locks.delete(state.appliedIndex - KEPT)
    } else if (other.hash !== hash) {
      const sentence = `region ${id} has other locks on ${node} than on ${other.node} at ${state.appliedIndex}`
      this.#findings.push({ promise: 'region.locks', sentence, atUs })
    }
  }

  #region(id: number): Watched {
    let region = this.#regions.get(id)
    if (region === undefined) {
      region = { highest: 0, peers: new Map(), locks: new Map() }
      this.#regions.set(id, region)
    }
    return region
  }

  #peer({ peers }: Watched, node: string, self: number): Seen {
    let seen = peers.get(node)
    if (seen?.self !== self) {
      seen = {
        self,
        applied: -1,
        wholeFrom: 0,
        version: 0,
        held: new Set(),
        gone: new Set(),
      }
      peers.set(node, seen)
    }
    return seen
  }
}

function forget(seen: Seen, version: number): void {
  seen.version = version
  seen.held.clear()
  seen.gone.clear()
}

/** What it should not hold. */
function lookThrough(seen: Seen, { locks, descriptor }: RegionInspection['state']) {
  const held = new Set<string>()
  let wrong: string | undefined
  locks.walk(EVERYTHING, ({ key, startTs }) => {
    const name = `${keyText(key)} for ${startTs}`
    held.add(name)
    if (!containsKey(descriptor, key)) wrong = `${name}, which is not its key`
    else if (seen.gone.has(name)) wrong = `${name} again`
    return wrong === undefined
  })
  for (const name of seen.held) if (!held.has(name)) seen.gone.add(name)
  seen.held = held
  return wrong
}

function hashOf(locks: LockTable): number {
  let hash = 0
  locks.walk(EVERYTHING, ({ key, startTs, minCommitTs, ttlMs }) => {
    hash = mixWords(mixWords(hash, hashBytes(key)), hashText(`${startTs} ${minCommitTs} ${ttlMs}`))
    return true
  })
  return hash
}
