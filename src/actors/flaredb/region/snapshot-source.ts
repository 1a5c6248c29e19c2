/**
 * What a region's snapshot is made of. A row may be of a later entry than the snapshot: the peer applies that entry, too,
 * before it can lead, and entries say what rows are, not how they change. Sessions and what is known of the region
 * are of the snapshot's very index.
 *
 * A region that splits meanwhile gives up: the rows of its children may leave this disk at any time.
 */

import type { PeerId } from '../../../base/ids.ts'
import { replicaOps } from '../../../storage/region-rows.ts'
import type { RegionSnapshot } from '../../../wire/messages/region.ts'
import type { SnapshotSource } from '../../raft-host/snapshot-sends.ts'
import { type Replica, regionGroup } from './replica.ts'

export const snapshotSource = (replica: Replica): SnapshotSource<RegionSnapshot> => ({
  group: regionGroup(replica.id),
  replica,

  serves(to, atLeastIndex) {
    const { leads, whole, state } = replica
    return leads && whole && state.appliedIndex >= atLeastIndex && !isBehind(replica, to)
  },

  draw(id, to) {
    const { state, raft, self, term, descriptor, data, keys } = replica
    const meta = raft.snapshotAt(state.appliedIndex)
    const sessions = { changed: state.sessions.records(), forgotten: [] }
    return {
      begin: { kind: 'region.snapshot', id, from: self, to, term, meta, descriptor },
      head: replicaOps(keys, { meta: state.meta(), shape: true, sessions }),
      ranges: [data.versions(descriptor), data.locks(descriptor)],
    }
  },

  goesWith({ descriptor, term }) {
    return descriptor.epoch.version === replica.descriptor.epoch.version && term === replica.term
  },
})

/**
 * A leader before this one may have invited the learner under a configuration that is not applied here yet. Nobody
 * waits for a learner, so it can wait; a voter may be needed for anything to be applied.
 */
function isBehind({ raft, state, term }: Replica, to: PeerId): boolean {
  return state.appliedTerm < term && raft.core.configuration.learners.includes(to)
}
