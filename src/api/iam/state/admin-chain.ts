/** Queries the chain of administrative changes, presenting its entries as audit records. */

import { type Found, rangeOf } from '../../../actors/chainfire/system/requests.ts'
import { MAX_PAGE_RECORDS } from '../../../actors/iam/audit/protocol.ts'
import {
  type AdminRecord,
  adminKey,
  adminRecordIn,
  HEAD_KEY,
  headIn,
} from '../../../actors/iam/rows.ts'
import type { RangeRequest } from '../../../core/chainfire/kv/types.ts'
import {
  type AuditPage,
  type AuditQuery,
  type ChainEntry,
  selectPage,
} from '../../../core/iam/audit/page.ts'
import { type AuditRecord, PLAIN_RECORD } from '../../../core/iam/audit/record.ts'
import { good, type Outcome } from '../../../core/iam/outcome.ts'
import type { PrincipalKind, PrincipalRef } from '../../../core/iam/types.ts'

const PRINCIPAL_KINDS: readonly PrincipalKind[] = ['user', 'service-account', 'group', 'federated']

/** Reads one range of the system group. */
export type RangeReader = (range: RangeRequest) => Promise<Outcome<readonly Found[]>>

export async function readAdminChain(
  read: RangeReader,
  query: AuditQuery,
): Promise<Outcome<AuditPage>> {
  const head = await read(rangeOf(HEAD_KEY))
  if (!head.ok) return head
  const lastSeq = headIn(head.value[0]?.value).records
  const reverse = query.order === 'newest'
  const to = reverse ? Math.min(query.from ?? lastSeq, lastSeq) : lastSeq
  const from = reverse ? Math.max(1, to - MAX_PAGE_RECORDS + 1) : (query.from ?? 1)
  const rows = await read(rangeOf(adminKey(from), adminKey(to + 1), MAX_PAGE_RECORDS))
  if (!rows.ok) return rows
  const entries = rows.value.map(decodeEntry)
  if (reverse) return good(selectPage(query, entries.reverse(), from > 1))
  return good(selectPage(query, entries, (entries.at(-1)?.seq ?? to) < to))
}

function decodeEntry({ value }: Found): ChainEntry {
  const record = adminRecordIn(value)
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
    ...PLAIN_RECORD,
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
      rows.map(({ key, deleted, told }) => [key, deleted ? 'deleted' : (told ?? 'written')]),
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
