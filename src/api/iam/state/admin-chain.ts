/** The chain of administrative changes, which the ledger writes, read as the chains of nodes are. */

import { type Found, rangeOf } from '../../../actors/chainfire/system/requests.ts'
import { type Entry, pageOf } from '../../../actors/iam/audit/page.ts'
import type { Attempt } from '../../../api/flaredb/router/attempt.ts'
import type { SystemGroup } from '../../../api/iam/state/system-group.ts'
import type { AuditRecord } from '../../../core/audit/record.ts'
import { PLAIN_RECORD } from '../../../core/audit/record.ts'
import { type Done, good } from '../../../core/iam/outcome.ts'
import type { PrincipalKind, PrincipalRef } from '../../../core/iam/types.ts'
import {
  type AdminRecord,
  adminKey,
  adminRecordIn,
  HEAD_KEY,
  headIn,
} from '../../../wire/iam-ledger.ts'
import { type AuditPage, type AuditRead, PAGE_MAX } from '../../../wire/messages/audit.ts'

export function readAdminChain(
  group: SystemGroup,
  read: AuditRead,
  attempt: Attempt,
  done: Done<AuditPage>,
): void {
  group.view([rangeOf(HEAD_KEY)], attempt, (head) => {
    if (!head.ok) {
      done(head)
      return
    }
    const { records } = headIn(head.value.ranges[0]?.[0]?.value)
    const newest = read.order === 'newest'
    const to = newest ? Math.min(read.from ?? records, records) : records
    const from = newest ? Math.max(1, to - PAGE_MAX + 1) : (read.from ?? 1)
    const range = rangeOf(adminKey(from), adminKey(to + 1), PAGE_MAX)
    group.view([range], attempt, (viewed) => {
      if (!viewed.ok) {
        done(viewed)
        return
      }
      const entries = (viewed.value.ranges[0] ?? []).map(entryOf)
      const last = entries.at(-1)?.seq ?? to
      if (newest) done(good(pageOf(read, entries.reverse(), from > 1)))
      else done(good(pageOf(read, entries, last < to)))
    })
  })
}

function entryOf({ value }: Found): Entry {
  const record = adminRecordIn(value)
  return { seq: record.number, record: toldAs(record) }
}

function toldAs({ atMs, actor, action, target, source, reason, rows }: AdminRecord): AuditRecord {
  const [kind = '', id = ''] = split(target)
  return {
    ...PLAIN_RECORD,
    kind: 'admin',
    atMs,
    untilMs: atMs,
    principal: principalOf(actor),
    action,
    resource: { kind, id },
    outcome: 'allowed',
    reason,
    source,
    details: Object.fromEntries(
      rows.map(({ key, deleted, told }) => [key, deleted ? 'deleted' : (told ?? 'written')]),
    ),
  }
}

const KINDS: readonly PrincipalKind[] = ['user', 'service-account', 'group', 'federated']

/** Undefined: the system itself. */
function principalOf(actor: string): PrincipalRef | undefined {
  const [word, id = ''] = split(actor)
  const kind = KINDS.find((each) => each === word)
  return kind && { kind, id }
}

function split(text: string): readonly string[] {
  const slash = text.indexOf('/')
  return slash < 0 ? [text] : [text.slice(0, slash), text.slice(slash + 1)]
}
