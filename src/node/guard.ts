/** What a thread needs to let clients in by the policy, put together; and how it is, for readiness and figures. */

import type { GuardFigures } from '../api/admin/figures.ts'
import type { Check } from '../api/admin/health.ts'
import { Bootstrap } from '../api/gate/bootstrap.ts'
import { IamGate } from '../api/gate/iam-gate.ts'
import { guardedFigures } from '../api/iam/rest/figures.ts'
import { AuditClient } from '../api/iam/state/audit-client.ts'
import type { PolicyCache } from '../api/iam/state/policy-cache.ts'
import { officeOf } from '../api/iam/tokens/node-office.ts'
import type { TokenOffice } from '../api/iam/tokens/office.ts'
import { fetchJson } from '../api/iam/tokens/outside/guarded-fetch.ts'
import type { Clock } from '../base/ports/clock.ts'
import type { Meter } from '../base/ports/meter.ts'
import type { ExternalCaller } from '../runtime/index.ts'
import { secureRandomBytes } from '../runtime/threads/real-clock.ts'
import { policyOf } from './faces.ts'
import type { NodePlan } from './plan.ts'

export interface Guard {
  readonly policy: PolicyCache
  readonly bootstrap: Bootstrap
  readonly tokens: TokenOffice
  /** Absent, as the gate is, where everybody may do everything. */
  readonly audit: AuditClient | undefined
  readonly gate: IamGate | undefined
  /** Lets those see a page with figures who may. */
  readonly figures: ReturnType<typeof guardedFigures> | undefined
}

export interface GuardParts {
  readonly external: ExternalCaller
  readonly meter: Meter
  readonly clock: Clock
}

export function guardOf(plan: NodePlan, { external, meter, clock }: GuardParts): Guard {
  const policy = policyOf(plan, external)
  const host = { clock, meter, draw: secureRandomBytes, fetch: fetchJson }
  const bootstrap = new Bootstrap({ ...host, policy })
  const audit = auditOf(plan, external)
  const tokens = officeOf({ ...plan.tokens, ...host, policy, bootstrap, audit })
  const { authenticator } = tokens
  const { callsPerSecond } = plan
  const gate = audit && new IamGate({ policy, authenticator, audit, meter, callsPerSecond })
  const figures = gate && guardedFigures({ gate, clock, secrets: plan.tokens.secrets })
  return { policy, bootstrap, tokens, audit, gate, figures }
}

function auditOf(
  { tree, audit: desk }: NodePlan,
  external: ExternalCaller,
): AuditClient | undefined {
  if (tree.audit === undefined) return undefined
  const { node, initialMembers } = tree
  return new AuditClient({ node, founders: initialMembers, external, buffer: desk })
}

/** Once nothing is decided any more: all that waits goes on record. */
export const closeAudit = ({ audit }: Pick<Guard, 'audit'>): Promise<void> =>
  new Promise((done) => (audit === undefined ? done() : audit.close(done)))

/** Without these a node answers its probes and refuses its clients. */
export function guardChecks({ gate, policy, tokens }: Guard, clock: Clock): readonly Check[] {
  if (gate === undefined) return []
  return [
    {
      name: 'iam_policy',
      async run() {
        if (policy.snapshot !== undefined) return undefined
        return Number.isFinite(policy.ageMs)
          ? `stale: last heard of ${Math.round(policy.ageMs / 1000)} s ago`
          : 'missing: it was not read yet'
      },
    },
    { name: 'iam_signing_keys', run: () => tokens.keyring.failure(clock.wallMs()) },
  ]
}

export function guardFigures({ audit, policy }: Guard): GuardFigures | undefined {
  if (audit === undefined) return undefined
  const { ageMs, book } = policy
  const known = Number.isFinite(ageMs) ? { revision: book.revision, ageMs } : undefined
  return { policy: known, auditWaiting: audit.pendingRecords }
}
