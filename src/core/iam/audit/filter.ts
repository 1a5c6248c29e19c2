/** Which records somebody wants to see: by time, kind, principal, action and outcome; what is not named may be any. */

import { ActionPattern } from '../pattern.ts'
import type { AuditKind, AuditOutcome, AuditRecord } from './record.ts'

export interface AuditFilter {
  /** Milliseconds since 1970: from then on, and before then. */
  readonly fromMs: number | undefined
  readonly toMs: number | undefined
  readonly kind: AuditKind | undefined
  /** `user/ada`. */
  readonly principal: string | undefined
  /** A pattern of actions; throws `MalformedPolicy` where it is none. */
  readonly action: string | undefined
  readonly outcome: AuditOutcome | undefined
}

export const ANY_RECORD: AuditFilter = {
  fromMs: undefined,
  toMs: undefined,
  kind: undefined,
  principal: undefined,
  action: undefined,
  outcome: undefined,
}

export function recordsThat(filter: AuditFilter): (record: AuditRecord) => boolean {
  const { fromMs = 0, toMs = Infinity, kind, principal, outcome } = filter
  const action = filter.action === undefined ? undefined : new ActionPattern(filter.action)
  return (record) =>
    // Equal ones share a record, from the first to the last.
    record.untilMs >= fromMs &&
    record.atMs < toMs &&
    (kind === undefined || record.kind === kind) &&
    (outcome === undefined || record.outcome === outcome) &&
    (principal === undefined || nameOf(record) === principal) &&
    (action === undefined || action.fits(record.action))
}

const nameOf = ({ principal }: AuditRecord): string | undefined =>
  principal && `${principal.kind}/${principal.id}`
