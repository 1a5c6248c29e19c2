/** What the membership service and etcd's Cluster service need from the node. */

import type { NodeName } from '../../base/ids.ts'
import type { Roster } from '../../core/membership/roster.ts'
import type { ExternalCaller } from '../../runtime/index.ts'
import type { AsyncFlareRouter } from '../flaredb/router/async-router.ts'
import type { RecordStore } from '../iam/state/record-store.ts'

export interface MembershipDeps {
  readonly node: NodeName
  readonly external: ExternalCaller
  /** The deadline of each request to the membership actor. */
  readonly timeoutMs: number
  /** This thread's copy. It may be stale, and is undefined until the node has a cluster. */
  roster(): Roster | undefined
  /** As `http://host:port`. Undefined until that node has been linked to this one. */
  clientUrlOf(node: NodeName): string | undefined
  /** Undefined if FlareDB is disabled. */
  readonly flare: AsyncFlareRouter | undefined
  /** Undefined with `access: open`. */
  readonly audit: Pick<RecordStore, 'record'> | undefined
}
