/**
 * Limits how fast callers can add sessions and revocations to the system group. These rows stay for
 * days or hours, and cannot be deleted, so a loop in one client could otherwise fill the memory of
 * all nodes. Each thread counts for itself.
 */

import type { Clock } from '../../../base/ports.ts'
import { type RateLimit, RateLimiter } from '../../../base/rate-limiter.ts'
import { subjectOf } from '../../../core/access/subject.ts'
import type { PrincipalRef } from '../../../core/access/types.ts'
import { scopeOfId } from '../../../core/iam/policy/records.ts'

const SESSIONS_OF_PRINCIPAL: RateLimit = { burst: 100, intervalMs: 60_000 }
const SESSIONS_OF_ISSUER: RateLimit = { burst: 10_000, intervalMs: 10_000 }
const REVOCATIONS_OF_PRINCIPAL: RateLimit = { burst: 1000, intervalMs: 1000 }
const REVOCATIONS_OF_TENANT: RateLimit = { burst: 10_000, intervalMs: 100 }

export class WriteLimits {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  /** Principals have a limiter of their own, so that a great many cannot displace their tenant. */
  readonly #principals = new RateLimiter()
  readonly #tenants = new RateLimiter()

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /** Counts a new session, or returns false if the principal or its issuer has begun too many. */
  admitSession(principal: PrincipalRef): boolean {
    return this.#admit('session', principal, SESSIONS_OF_PRINCIPAL, SESSIONS_OF_ISSUER)
  }

  /** Counts the revocation of one of the principal's access tokens, or returns false. */
  admitRevocation(principal: PrincipalRef): boolean {
    return this.#admit('revocation', principal, REVOCATIONS_OF_PRINCIPAL, REVOCATIONS_OF_TENANT)
  }

  /** Counts a new credential, whose deletion will leave a revocation, or returns false. */
  admitCredential(principal: PrincipalRef): boolean {
    return this.#admit('credential', principal, REVOCATIONS_OF_TENANT, REVOCATIONS_OF_TENANT)
  }

  #admit(row: string, principal: PrincipalRef, own: RateLimit, shared: RateLimit): boolean {
    const nowMs = this.#clock.monotonicMs()
    const limits = [
      [this.#principals, `${row} ${subjectOf(principal)}`, own],
      [this.#tenants, `${row} ${tenantOf(principal)}`, shared],
    ] as const
    if (limits.some(([limiter, key, limit]) => limiter.isExhausted(key, limit, nowMs))) return false
    for (const [limiter, key, limit] of limits) limiter.add(key, limit, nowMs)
    return true
  }
}

/**
 * Names the issuer or org that can create further such principals, or else the principal itself.
 */
function tenantOf(principal: PrincipalRef): string {
  const { kind, id } = principal
  if (kind === 'federated') return `issuer/${id.slice(0, id.indexOf('#'))}`
  const { org } = scopeOfId(id)
  return org === undefined ? subjectOf(principal) : `org/${org}`
}
