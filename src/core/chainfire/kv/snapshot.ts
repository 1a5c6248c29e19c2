/**
 * A consistent state that can be sent page by page while writes continue. It consists of `meta`,
 * `leases`, and all stored versions up to `meta.revision`, which stay pinned until `release`.
 */

import type { KvMeta, LeaseRecord } from './applied.ts'

export interface SnapshotImage {
  readonly meta: KvMeta
  readonly leases: readonly LeaseRecord[]
  release(): void
}
