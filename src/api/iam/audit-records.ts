/**
 * Audit records of the gate's decisions. Every rejection is recorded, and allowed calls are
 * sampled. A record names the principal, action, resource, source and deciding rule, but never the
 * payload of a call.
 */

import { type AuditRecord, RECORD_DEFAULTS } from '../../core/iam/audit/record.ts'
import { formatId } from '../../core/iam/resource-id.ts'
import type { AuthorizationRequest, Decision } from '../../core/iam/types.ts'
import type { InterceptedCall } from '../../rpc/grpc/interceptor.ts'
import { Code, Status } from '../../rpc/grpc/status.ts'
import type { Caller } from '../access/gate.ts'
import type { RequiredAccess } from '../access/rule.ts'

export interface GateAudit {
  /** The buffer cannot hold the records of a request that needs more permissions than this. */
  readonly maxDecisionsPerRequest?: number | undefined
  /** Returns false if the audit buffer is full, in which case the call must be rejected. */
  recordAllowed(createRecord: () => AuditRecord, unsampled?: boolean): boolean
  recordDenied(record: AuditRecord): void
}

export const AUDIT_FULL = new Status(
  Code.UNAVAILABLE,
  'iam: unavailable: the audit log of this node is full and audit.whenFull is deny; free disk space or use another node',
)

export const tooManyToAudit = (permissions: number, limit: number): Status =>
  new Status(
    Code.INVALID_ARGUMENT,
    `iam: invalid: this request needs ${permissions} permissions, but with audit.whenFull set to deny the audit log takes at most ${limit} at once; send fewer operations in one request`,
  )

/** Longer names are truncated, because a key can be a megabyte long. */
const MAX_NAME_LENGTH = 1_000

/**
 * Formats only what is kept: a megabyte of binary would take a second. A character has up to 4
 * bytes.
 */
export const formatName = (kind: string, id: string): string =>
  truncate(formatId(kind, id.slice(0, 4 * (MAX_NAME_LENGTH + 1))))

export function decisionRecord(
  { method }: InterceptedCall,
  request: AuthorizationRequest,
  decision: Decision,
): AuditRecord {
  const { principal, action, resource, context } = request
  const { allowed, reason, rule, role, revision } = decision
  return {
    ...RECORD_DEFAULTS,
    kind: 'authz',
    atMs: context.nowMs,
    untilMs: context.nowMs,
    principal,
    action,
    resource: {
      ...resource,
      id: formatName(resource.kind, resource.id),
      ...(resource.end !== undefined && {
        end: formatName(resource.kind, resource.end).toWellFormed(),
      }),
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

/**
 * For a call that the gate has admitted, and that its handler has denied by the rules for granting.
 */
export function refusalRecord(
  call: InterceptedCall,
  { principal }: Caller,
  { action, resource }: RequiredAccess,
  reason: string,
  nowMs: number,
): AuditRecord {
  return {
    ...authnRecord(call, nowMs),
    kind: 'authz',
    principal,
    action,
    resource: { ...resource, id: truncate(resource.id) },
    outcome: 'denied',
    reason: truncate(reason),
  }
}

/** For a call that required only authentication. */
export function authenticatedRecord(
  call: InterceptedCall,
  { principal, method }: Caller,
  nowMs: number,
) {
  return { ...authnRecord(call, nowMs), principal, outcome: 'allowed', reason: method } as const
}

/** For a call that failed authentication. */
export function unauthenticatedRecord(
  call: InterceptedCall,
  { message }: Status,
  nowMs: number,
): AuditRecord {
  return { ...authnRecord(call, nowMs), outcome: 'failed', reason: truncate(message) }
}

const authnRecord = ({ method, peer }: InterceptedCall, nowMs: number) =>
  ({
    ...RECORD_DEFAULTS,
    kind: 'authn',
    atMs: nowMs,
    untilMs: nowMs,
    action: 'iam:caller:prove',
    source: peer.address,
    details: { method: `${method.service}/${method.name}` },
  }) as const

export const truncate = (text: string): string =>
  text.length > MAX_NAME_LENGTH ? `${text.slice(0, MAX_NAME_LENGTH)}…`.toWellFormed() : text
