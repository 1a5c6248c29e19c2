/**
 * What the gate tells the audit: each call that ends at it, and allowed ones by their share. A record names who, what, on
 * what, from where and what decided; never what a call carried.
 */

import { type AuditRecord, PLAIN_RECORD } from '../../core/iam/audit/record.ts'
import type { Asked, Decision } from '../../core/iam/types.ts'
import { writtenId } from '../../core/iam/written-id.ts'
import { Code, Status } from '../../rpc/grpc/status.ts'
import type { Caller } from './caller.ts'
import type { Asking } from './gate.ts'

export interface GateAudit {
  /** False: there is no room for a record of it, so it may not go on. */
  recordAllowed(make: () => AuditRecord): boolean
  recordDenied(record: AuditRecord): void
}

export const NO_ROOM = new Status(
  Code.UNAVAILABLE,
  'iam: unavailable: the audit of this node takes no more, and audit.whenFull is deny: free some space, or ask another node',
)

/** Longer names are cut: a key may have a megabyte. */
const NAME_MAX = 1_000

export function decisionRecord({ method }: Asking, asked: Asked, decision: Decision): AuditRecord {
  const { principal, action, resource, context } = asked
  const { allowed, reason, rule, role, revision } = decision
  return {
    ...PLAIN_RECORD,
    kind: 'authz',
    atMs: context.nowMs,
    untilMs: context.nowMs,
    principal,
    action,
    resource: {
      ...resource,
      id: cut(writtenId(resource.kind, resource.id)),
      ...(resource.end !== undefined && { end: cut(writtenId(resource.kind, resource.end)) }),
    },
    outcome: allowed ? 'allowed' : 'denied',
    reason,
    rule,
    role,
    revision,
    source: context.sourceIp ?? '',
    details: { method: `${method.service}/${method.name}` },
  }
}

/** Somebody proved who he is, and that was all he needed. */
export function provenRecord(call: Asking, { principal, method }: Caller, nowMs: number) {
  return { ...authnRecord(call, nowMs), principal, outcome: 'allowed', reason: method } as const
}

/** Somebody did not prove who he is. */
export function strangerRecord(call: Asking, { message }: Status, nowMs: number): AuditRecord {
  return { ...authnRecord(call, nowMs), outcome: 'failed', reason: cut(message) }
}

const authnRecord = ({ method, peer }: Asking, nowMs: number) =>
  ({
    ...PLAIN_RECORD,
    kind: 'authn',
    atMs: nowMs,
    untilMs: nowMs,
    action: 'iam:caller:prove',
    source: peer.address,
    details: { method: `${method.service}/${method.name}` },
  }) as const

const cut = (text: string): string =>
  text.length > NAME_MAX ? `${text.slice(0, NAME_MAX)}…` : text
