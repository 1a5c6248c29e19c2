/** Requests accepted by a node's audit log. Callers may be on any node. */

import { count, list, oneOf, optional, pair, struct } from '../../../base/schema.ts'
import { type AuditPage, auditFilter as filter } from '../../../core/iam/audit/record.ts'
import { declareActor, request } from '../../../runtime/index.ts'
import { auditRecord } from './schemas.ts'

export const MAX_APPEND_RECORDS = 1024
export const MAX_PAGE_RECORDS = 1000

const auditProtocol = {
  /** Appends all records or none. Replies with the last sequence number once they are durable. */
  append: request(
    { records: list(auditRecord, MAX_APPEND_RECORDS) },
    { reply: count, error: oneOf('no-space') },
  ),
  /** Executes an `AuditQuery` against this node's chain. */
  read: request(
    { filter, order: oneOf('oldest', 'newest'), from: optional(count), limit: count },
    {
      reply: struct<AuditPage>({
        records: list(pair(count, auditRecord), MAX_PAGE_RECORDS),
        damaged: list(count, MAX_PAGE_RECORDS),
        next: optional(count),
      }),
      error: oneOf('overloaded'),
    },
  ),
}
export type AuditProtocol = typeof auditProtocol

/** Keyed by node name. */
export const auditActor = declareActor('audit', auditProtocol)
