/** Audits the decisions that services request, as the gate does its own. */

import type { AuditRecord } from '../../core/iam/audit/record.ts'
import { subjectOf } from '../../core/iam/token/claims.ts'
import type { AuthorizationRequest, Decision } from '../../core/iam/types.ts'
import type { Call } from '../../rpc/grpc/service.ts'
import { decisionRecord, type GateAudit } from '../access/audit-records.ts'
import { callerOf } from '../access/gate.ts'

/**
 * Records the first denial, or else samples the first decision. A record for each request of a batch
 * would let any principal flood the log. Returns false if the log is full and the call must be rejected.
 */
export function auditDecisions(
  audit: GateAudit | undefined,
  call: Call,
  requests: readonly AuthorizationRequest[],
  decisions: readonly Decision[],
): boolean {
  const firstDenial = decisions.findIndex(({ allowed }) => !allowed)
  const index = Math.max(0, firstDenial)
  const [request, decision, caller] = [requests[index], decisions[index], callerOf(call)]
  if (!audit || !request || !decision || !caller) return true
  const createRecord = (): AuditRecord => {
    // The caller chooses these: the maps are not bounded, and the context may be false.
    const { labels: _labels, attributes: _attributes, ...resource } = request.resource
    const context = { nowMs: Date.now(), sourceIp: call.peer.address }
    const record = decisionRecord(call, { ...request, resource, context }, decision)
    const batch = decisions.length > 1 && {
      requests: decisions.length,
      denials: decisions.filter(({ allowed }) => !allowed).length,
    }
    return { ...record, details: { ...record.details, by: subjectOf(caller.principal), ...batch } }
  }
  if (firstDenial < 0) return audit.recordAllowed(createRecord)
  audit.recordDenied(createRecord())
  return true
}
