/** Everything about tokens on one thread of a node, over the records that this thread follows. */

import type { Clock } from '../../../base/ports/clock.ts'
import type { Meter } from '../../../base/ports/meter.ts'
import { PLAIN_RECORD } from '../../../core/iam/audit/record.ts'
import { decide } from '../../../core/iam/decide.ts'
import { isActive } from '../../../core/iam/policy/policy.ts'
import { homeOf } from '../../../core/iam/policy/records.ts'
import { TokenBook } from '../../../core/iam/token/book.ts'
import { permissionsIn } from '../../../core/iam/token/scope.ts'
import type { Bootstrap } from '../../gate/bootstrap.ts'
import { tokenChange } from '../formats/tokens/records.ts'
import type { AuditClient } from '../state/audit-client.ts'
import type { PolicyCache } from '../state/policy-cache.ts'
import type { Witness } from './noted-desk.ts'
import { TokenOffice } from './office.ts'
import type { TokenParts, TokenPolicy } from './parts.ts'

export interface OfficeParts
  extends Pick<
    TokenParts,
    'clock' | 'draw' | 'fetch' | 'issuer' | 'meter' | 'secrets' | 'trustDomain'
  > {
  readonly policy: PolicyCache
  /** Absent where everybody may do everything. */
  readonly audit: AuditClient | undefined
  readonly bootstrap: Bootstrap
}

export function officeOf(parts: OfficeParts): TokenOffice {
  const { policy, clock, meter, bootstrap, audit } = parts
  const book = new TokenBook()
  policy.poller.listen({
    onReload: () => book.renew(),
    onRevision: () => book.renewed(),
    onRow(key, value) {
      const change = tokenChange(key, value)
      if (change !== undefined) book.take(change)
    },
  })
  return new TokenOffice({
    ...parts,
    ledger: policy.store,
    book,
    catchUp: () => new Promise((done) => policy.poller.awaitNextPoll(done)),
    policy: tokenPolicy(parts, book),
    witness: witnessOf(audit, clock, meter),
    bootstrap: (credential) => bootstrap.whoHas(credential),
  })
}

/** Of what was done, once it is on disk; refusals follow a moment later, equal ones as one. */
const witnessOf =
  (audit: AuditClient | undefined, clock: Clock, meter: Meter): Witness =>
  async ({ refusal, ...event }) => {
    const outcome = refusal === '' ? 'allowed' : 'denied'
    const does = event.action.slice('iam:token:'.length)
    meter.count(`plasma_iam_tokens_total{does="${does}",outcome="${outcome}"}`)
    if (audit === undefined) return true
    const atMs = clock.wallMs()
    const times = { atMs, untilMs: atMs }
    const kind = 'token'
    const record = { ...PLAIN_RECORD, ...event, ...times, kind, outcome, reason: refusal } as const
    if (refusal === '') return new Promise((done) => audit.recordEvent(record, done))
    audit.recordDenied(record)
    return true
  }

const tokenPolicy = ({ policy, bootstrap, clock }: OfficeParts, book: TokenBook): TokenPolicy => ({
  get isKnown() {
    return policy.snapshot !== undefined
  },
  isActive: (principal) =>
    isActive(policy.book, principal) &&
    book.vouchesFor(principal) &&
    bootstrap.vouchesFor(principal),
  may({ principal, scope }, action, resource) {
    const { snapshot } = policy
    const placed = { ...resource, ...homeOf(resource.id) }
    const context = { nowMs: clock.wallMs() }
    const ceiling = scope === '' ? {} : { ceiling: permissionsIn(scope) }
    const asked = { principal, action, resource: placed, context, ...ceiling }
    return snapshot !== undefined && decide(snapshot, asked).allowed
  },
})
