/** Iterates over the audit records that match a query. */

import type { AuditFilter, AuditRecord } from '../wire/proto/iam/v1/audit.ts'
import type { Iam } from './iam.ts'

export type { AuditRecord }

export interface AuditQuery {
  /** A node name, or `admin` for administrative changes. */
  readonly node: string
  readonly filter: Partial<AuditFilter>
  readonly newestFirst: boolean
}

const ANY: AuditFilter = { fromMs: 0n, toMs: 0n, kind: '', principal: '', action: '', outcome: '' }
const AUDIT_PAGE_SIZE = 1000

/** Calls `damaged` for each record that cannot be read. */
export async function* auditRecords(
  iam: Iam,
  query: AuditQuery,
  damaged: (node: string, number: bigint) => void,
): AsyncGenerator<AuditRecord, void, void> {
  const filter = { ...ANY, ...query.filter }
  let from = 0n
  do {
    const page = await iam.listAudit({ ...query, filter, from, limit: AUDIT_PAGE_SIZE })
    yield* page.records
    for (const number of page.damaged) damaged(page.node, number)
    from = page.next
  } while (from !== 0n)
}
