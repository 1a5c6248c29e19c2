/**
 * A removed node that tries to return. It still has its key and the cluster secret, and it may forge
 * a roster. A member that knows of the removal must neither accept it nor believe it.
 */

import type { RemovedMember, Roster } from '../../../src/core/membership/roster.ts'
import { encodeGreeting } from '../../../src/net/node-profile.ts'
import { emptyFiles, type IdentityFiles, startAdmission } from '../world/identity-files.ts'
import type { SimNode } from '../world/node.ts'
import type { World } from '../world/world.ts'

/** Every removed node makes handshakes with every running member that knows of its removal. */
export function intrude(world: World): void {
  for (const peer of world.members) {
    const { roster } = peer.files
    if (roster === undefined || roster.secretAdmits || peer.paused) continue
    for (const removed of roster.removed.filter(({ key }) => key !== '')) {
      for (const [attempt, files] of Object.entries(directories(roster, removed))) {
        if (!peer.up || !isAccepted(peer, removed.name, files)) continue
        const message = `${peer.name} accepted the removed node ${removed.name} (${attempt})`
        world.reportViolation('roster.revoked', message)
      }
      world.mark('member.intrusion', peer.name)
    }
  }
}

function directories(roster: Roster, removed: RemovedMember): Record<string, IdentityFiles> {
  const empty = (): IdentityFiles => emptyFiles('intruder')
  const listing = (key: string, version: number): IdentityFiles => {
    const others = roster.members.filter(({ name }) => name !== removed.name)
    const members = others.slice(0, 1).map((member) => ({ ...member, ...removed, key }))
    const forged = { ...roster, version, members: [...others, ...members], removed: [] }
    return { ...empty(), key, roster: forged }
  }
  return {
    'old roster': listing(removed.key, 0),
    'forged roster': listing(removed.key, roster.version + 1),
    'new key': empty(),
    'new key and forged roster': listing(empty().key, roster.version + 1),
  }
}

function isAccepted(peer: SimNode, name: string, files: IdentityFiles): boolean {
  const { config } = peer.setup
  const admission = startAdmission(files, {
    name,
    start: 'intruder',
    address: name,
    config,
    rejoin: true,
  })
  return peer.admits(encodeGreeting({ profile: admission.profile(0), tuning: [] }))
}
