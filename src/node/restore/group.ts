/** Encodes the contents of a backup as a key-value group with one voter. */

import { kvOp, RevisionRows } from '../../actors/chainfire/rows.ts'
import type { GroupId, NodeName } from '../../base/ids.ts'
import type { KeyValue, VersionWrite } from '../../core/chainfire/kv/types.ts'
import type { RevisionId } from '../../core/chainfire/mvcc/key-index.ts'
import type { RecordOf } from '../../formats/backup/records.ts'
import { GroupKeys } from '../../storage/keyspace.ts'
import type { StoreOp } from '../../storage/store.ts'
import { soleVoterOps } from '../new-cluster/group.ts'

/** The log starts after this entry, so a member that joins gets a snapshot. */
const BASE = { index: 1, term: 1 }

/** Each method returns operations to commit. It keeps nothing of its arguments. */
export class RestoredGroup {
  readonly #group: GroupId
  readonly #keys: GroupKeys
  #last: RevisionId = { main: 0, sub: 0 }

  constructor(group: GroupId) {
    this.#group = group
    this.#keys = new GroupKeys(group)
  }

  /** Each lease starts with its full TTL. */
  addLeases(leases: RecordOf<'leases'>['leases']): StoreOp[] {
    return leases.map((lease) =>
      kvOp(this.#keys, { row: 'lease', lease: { ...lease, remaining: 0, grantIndex: BASE.index } }),
    )
  }

  /** The pairs of all calls must be in order of mod revision. */
  addPairs(pairs: readonly KeyValue[]): StoreOp[] {
    const versions = pairs.map((kv): VersionWrite => {
      const { main, sub } = this.#last
      this.#last = { main: kv.modRevision, sub: kv.modRevision === main ? sub + 1 : 0 }
      return { row: 'put', revisionId: this.#last, kv }
    })
    // A new index each time, because one for all rows would grow with the backup.
    return new RevisionRows(this.#keys).append(versions)
  }

  /** The group continues at `revision`, and all earlier ones are compacted. */
  finish(node: NodeName, revision: number): StoreOp[] {
    const meta = {
      appliedIndex: BASE.index,
      appliedTerm: BASE.term,
      revision,
      compactRevision: revision,
      finishedCompactRevision: revision,
      hash: 0,
      alarms: [],
      authEpoch: 0,
    }
    return [kvOp(this.#keys, { row: 'meta', meta }), ...soleVoterOps(this.#group, node, BASE)]
  }
}
