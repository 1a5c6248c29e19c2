/**
 * Looks into the living peers of regions after each turn: Raft's promises for each group, equal state and locks at
 * equal applied index, no two peers of one node with the same keys, nobody at work behind a tombstone, nobody
 * serving before all of earlier terms is applied, no guest whose addition may still be lost.
 */

import { regionActor } from '../../../src/actors/flaredb/region/protocol.ts'
import type { RegionInspection } from '../../../src/actors/flaredb/region/status.ts'
import { overlaps, peerOf } from '../../../src/core/flaredb/region/descriptor.ts'
import type { RegionDescriptor } from '../../../src/core/flaredb/region/types.ts'
import { RaftMachine } from '../../../src/core/raft/machine.ts'
import type { Shard } from '../../../src/runtime/shard.ts'
import { hashText, mixWords } from '../../engine/world/hash.ts'
import type { Finding } from '../../engine/checkers/violation.ts'
import { GroupsCheck } from '../../engine/checkers/raft-groups.ts'
import { Stirred } from '../../engine/checkers/stirred.ts'
import { RegionLocks } from './region-locks.ts'
import { type RegionsOnDisk, told } from './stored-regions.ts'

/** A node as far as this check knows one. */
export interface WatchedNode {
  readonly name: string
  readonly wipes: number
  readonly shards: readonly (Shard | undefined)[]
}

/** A region's peer that is back from its disk. */
export function regionOn(shard: Shard, id: number): RegionInspection | undefined {
  const seen = shard.inspectActor(regionActor, String(id)) as Partial<RegionInspection> | undefined
  return seen?.raft instanceof RaftMachine ? (seen as RegionInspection) : undefined
}

export class RegionsAtWork {
  readonly findings: Finding[]
  readonly #groups: GroupsCheck
  readonly #locks: RegionLocks
  readonly #stirred = new Stirred()
  readonly #disks: RegionsOnDisk
  /** By node and region: the range when it was last looked at. */
  readonly #seen = new Map<string, RegionDescriptor>()

  constructor(disks: RegionsOnDisk) {
    this.#disks = disks
    this.#groups = new GroupsCheck((node, group) => disks.lastEntryOn(node, idOf(group)))
    this.findings = this.#groups.findings
    this.#locks = new RegionLocks(this.findings)
  }

  look(node: WatchedNode, shard: Shard, nowUs: number): void {
    let changed = false
    for (const id of this.#disks.ids()) {
      if (!this.#stirred.take(shard, regionActor, String(id))) continue
      const region = regionOn(shard, id)
      if (region === undefined) continue
      changed = this.#look(node, id, region, nowUs) || changed
    }
    if (changed) this.#apart(node, nowUs)
  }

  #look(node: WatchedNode, id: number, region: RegionInspection, nowUs: number): boolean {
    const { raft, state, serving } = region
    const { self, term } = raft.core
    const { appliedIndex } = state
    // Who has applied nothing yet knows only how it was invited.
    const kv = { appliedIndex, stateHash: () => (appliedIndex === 0 ? 0 : hashOf(region)) }
    this.#groups.see(node, `region-${id}`, { raft, kv }, nowUs)
    this.#locks.see(node.name, id, region, nowUs)
    // A source stays at work, sealed, until its store hears what its target has written.
    const ends = state.sealedFor !== undefined
    if (ends) this.#disks.merges.sealed(state.descriptor, nowUs)
    if (this.#disks.goneFrom(node.name, id) >= self && !ends) {
      const sentence = `${node.name}: peer ${self} of region ${id} is at work after its end`
      this.findings.push({ promise: 'region.tombstone', sentence, atUs: nowUs })
    }
    if (appliedIndex === 0 && peerOf(state.descriptor, self) === undefined) {
      const sentence = `${node.name} has peer ${self} of region ${id} before that is a member`
      this.findings.push({ promise: 'region.guest', sentence, atUs: nowUs })
    }
    if (serving && state.appliedTerm !== term) {
      const sentence = `${node.name} serves region ${id} in term ${term}, and has applied entries of ${state.appliedTerm}`
      this.findings.push({ promise: 'region.serving', sentence, atUs: nowUs })
    }
    const name = `${node.name} ${id}`
    const same = this.#seen.get(name) === state.descriptor
    this.#seen.set(name, state.descriptor)
    return !same
  }

  #apart(node: WatchedNode, nowUs: number): void {
    const here: RegionInspection['state'][] = []
    for (const shard of node.shards) {
      for (const id of shard === undefined ? [] : this.#disks.ids()) {
        const region = shard && regionOn(shard, id)
        if (region) here.push(region.state)
      }
    }
    here.forEach((one, i) => {
      const other = here.slice(i + 1).find((each) => shareKeys(each, one))
      if (other === undefined) return
      const sentence = `${node.name} has ${told(one.descriptor)} and ${told(other.descriptor)}`
      this.findings.push({ promise: 'region.overlap', sentence, atUs: nowUs })
    })
  }
}

/** A source and the target that took it in may: the one does nothing with them any more. */
function shareKeys(one: RegionInspection['state'], other: RegionInspection['state']): boolean {
  const merged = tookIn(one, other) || tookIn(other, one)
  const [a, b] = [one.descriptor, other.descriptor]
  return !merged && a.namespace === b.namespace && overlaps(a, b)
}

const tookIn = (target: RegionInspection['state'], source: RegionInspection['state']): boolean =>
  source.sealedFor?.id === target.descriptor.id && target.absorbed?.id === source.descriptor.id

const idOf = (group: string): number => Number(group.slice('region-'.length))

/** What lies in memory, but for locks: a snapshot may bring some of later entries, and miss what those take away. */
function hashOf({ state }: RegionInspection): number {
  const { sessions, size, descriptor } = state
  const { version, confVer } = descriptor.epoch
  const words = [sessions.size, size.rows, size.bytes, version, confVer, state.driverEpoch]
  const stamps = [state.safePoint, state.maxCommitTs, sessions.evicted]
  return words.reduce(mixWords, hashText(stamps.join()))
}
