/**
 * Queries the hash-chained log of administrative changes, and returns its entries as audit records.
 */

import { rangeOf, type SystemRow } from '../../../actors/chainfire/system/requests.ts'
import { MAX_PAGE_RECORDS } from '../../../actors/iam/audit/protocol.ts'
import {
  type AdminRecord,
  adminKey,
  decodeAdminRecord,
  decodeHead,
  HEAD_KEY,
} from '../../../actors/iam/rows.ts'
import type { RangeRequest } from '../../../core/chainfire/kv/types.ts'
import {
  type AuditPage,
  type AuditQuery,
  type AuditRecord,
  type ChainEntry,
  RECORD_DEFAULTS,
  selectPage,
} from '../../../core/iam/audit/record.ts'
import { type Outcome, success } from '../../../core/iam/outcome.ts'
import { PRINCIPAL_KINDS, type PrincipalRef } from '../../../core/iam/types.ts'

/** Reads one range of the system group. A range with a limit ends early if its rows are large. */
export type RangeReader = (range: RangeRequest) => Promise<Outcome<readonly SystemRow[]>>

export async function readAdminChain(
  read: RangeReader,
  query: AuditQuery,
): Promise<Outcome<AuditPage>> {
  const head = await read(rangeOf(HEAD_KEY))
  if (!head.ok) return head
  const lastSeq = decodeHead(head.value[0]?.value).records
  const reverse = query.order === 'newest'
  const to = reverse ? Math.min(query.from ?? lastSeq, lastSeq) : lastSeq
  const from = reverse ? Math.max(1, to - MAX_PAGE_RECORDS + 1) : (query.from ?? 1)
  const range = rangeOf(adminKey(from), adminKey(to + 1), MAX_PAGE_RECORDS)
  const rows = await read(reverse ? { ...range, sortOrder: 'descend' } : range)
  if (!rows.ok) return rows
  const entries = rows.value.map(decodeEntry)
  if (reverse) return success(selectPage(query, entries, (entries.at(-1)?.seq ?? 1) > 1))
  return success(selectPage(query, entries, (entries.at(-1)?.seq ?? to) < to))
}

function decodeEntry({ value }: SystemRow): ChainEntry {
  const record = decodeAdminRecord(value)
  return { seq: record.number, record: toAuditRecord(record) }
}

function toAuditRecord({
  atMs,
  actor,
  action,
  target,
  source,
  reason,
  rows,
}: AdminRecord): AuditRecord {
  return {
    ...RECORD_DEFAULTS,
    kind: 'admin',
    atMs,
    untilMs: atMs,
    principal: parsePrincipal(actor),
    action,
    resource: parseName(target),
    outcome: 'allowed',
    reason,
    source,
    details: Object.fromEntries(
      rows.map(({ key, deleted, summary }) => [key, deleted ? 'deleted' : (summary ?? 'written')]),
    ),
  }
}

/** Returns undefined for a change that the system itself made. */
function parsePrincipal(actor: string): PrincipalRef | undefined {
  const name = parseName(actor)
  const kind = PRINCIPAL_KINDS.find((candidate) => candidate === name.kind)
  return kind && { kind, id: name.id }
}

/** Splits `kind/id` at the first slash. */
function parseName(name: string): { readonly kind: string; readonly id: string } {
  const [kind = '', ...id] = name.split('/')
  return { kind, id: id.join('/') }
}
