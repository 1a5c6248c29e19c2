/**
 * What a snapshot of Chainfire is made of: rows above its revision are left out, and those below are pinned while it is
 * under way.
 */

import { kvOp } from '../../../storage/kvrows.ts'
import type { SnapshotBegin } from '../../../wire/messages/snapshot.ts'
import type { SnapshotSource } from '../../raft-host/snapshot-sends.ts'
import type { Replica } from './replica.ts'

export const snapshotSource = (replica: Replica): SnapshotSource<SnapshotBegin> => ({
  group: replica.group,
  replica,

  serves(_to, atLeastIndex) {
    const { leads, serving, kv } = replica
    return leads && serving && kv.appliedIndex >= atLeastIndex
  },

  draw(id, to) {
    const { kv, revisions, raft, keys, self, term, directory } = replica
    const image = kv.image()
    const meta = raft.snapshotAt(image.meta.appliedIndex)
    const members = directory.members()
    const leases = image.leases.map((lease) => kvOp(keys, { row: 'lease', lease }))
    return {
      begin: { kind: 'snapshot.begin', id, from: self, to, term, meta, members },
      head: [...leases, kvOp(keys, { row: 'meta', meta: image.meta })],
      ranges: [revisions.range(0, image.meta.revision)],
      release: image.release,
    }
  },

  goesWith: ({ term }) => term === replica.term,
})
