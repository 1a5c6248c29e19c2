/**
 * Which members' data directories the others have on disk (raft-group/fence.ts): what a member says counts from
 * then on, and never before.
 */

import { identityKey, readIdentity } from '../../../src/actors/chainfire/group/directory.ts'
import { type Bytes, equalBytes } from '../../../src/base/bytes.ts'
import type { GroupId, PeerId } from '../../../src/base/ids.ts'
import type { StoreOp } from '../../../src/storage/store.ts'

export class KnownDisks {
  readonly #group: GroupId
  readonly #key: Bytes
  readonly #knownOn = new Map<string, ReadonlySet<PeerId>>()

  constructor(group: GroupId) {
    this.#group = group
    this.#key = identityKey(group)
  }

  landed(disk: string, ops: readonly StoreOp[]): void {
    for (const op of ops) {
      if (op.type !== 'put' || !equalBytes(op.key, this.#key)) continue
      const { pins } = readIdentity(this.#group, op.value)
      this.#knownOn.set(disk, new Set(pins.map(([peer]) => peer)))
    }
  }

  /** Whether any disk but that of `node` knows its member `peer`. */
  isKnownBeside(node: string, peer: PeerId): boolean {
    return [...this.#knownOn].some(([disk, peers]) => disk !== node && peers.has(peer))
  }
}
