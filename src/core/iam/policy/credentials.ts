/** What a caller must hold to create or revoke a way of authenticating. The gate has already allowed the action itself. */

import { good, type Outcome } from '../outcome.ts'
import { subjectOf } from '../token/claims.ts'
import type { CredentialRecord } from '../token/records.ts'
import { isWithin, permissionsIn } from '../token/scope.ts'
import type { PrincipalRef } from '../types.ts'
import { GRANTING } from './built-in.ts'
import { type Giver, Holdings, type Opened } from './holding.ts'
import { heldBy, isSame, lockingOut } from './opened.ts'
import { isActive, type Records } from './policy.ts'
import { homeOf } from './records.ts'
import { Refused } from './wrong.ts'

const UNSCOPED = [{ actions: ['*', ...Object.values(GRANTING)], resources: ['*'] }]

/** The credential that the caller authenticated with. */
export interface Presented {
  /** Milliseconds since 1970, or `Infinity`. */
  readonly untilMs: number
  /** A session or a certificate. Unlike a key, it always expires, and its holder can get the next one. */
  readonly isRenewable: boolean
}

/**
 * A key for another principal gives all of its rights, however short the key's life: the holder could use them to make
 * lasting changes. A key for the caller itself is bounded by the credential that the caller presents. An expiring key
 * also bounds the keys of other accounts, or its holder would move to one. `iam:role:bind` lifts that, so that an
 * administrator can renew expiring keys.
 */
export function checkNewCredential(
  records: Records,
  giver: Giver,
  { principal, scope, expiresMs }: Pick<CredentialRecord, 'principal' | 'scope' | 'expiresMs'>,
  presented: Presented,
): Outcome<undefined> {
  return outcomeOf(() => {
    const name = subjectOf(principal)
    // Otherwise the key would authenticate an account created later under this ID.
    if (!isActive(records, principal)) {
      throw new Refused('not-found', `${name} does not exist or is disabled`, 'principal')
    }
    const outlives = (expiresMs || Number.POSITIVE_INFINITY) > presented.untilMs
    if (!isSame(principal)(giver.principal)) {
      const error = `${name} has permissions that you do not hold, or has them for longer than you`
      const held = heldBy(isSame(principal), { records, nowMs: giver.nowMs }, [principal])
      demandAll(records, giver, held, error)
      if (!outlives || presented.isRenewable) return
      const home = { scope: homeOf(principal.id), untilMs: 0 }
      if (new Holdings(giver, records).holdsGranting(GRANTING.bind, home)) return
      throw new Refused('denied', tooLate(presented), 'expires_ms')
    }
    const wanted = scope === '' ? UNSCOPED : permissionsIn(scope)
    if (giver.ceiling !== undefined && !isWithin(wanted, giver.ceiling)) {
      throw new Refused('denied', 'must be within the scope of the credential you use', 'scope')
    }
    // A break-glass user's key is useless once its binding has expired.
    if (giver.snapshot.rightsOf(principal).allows.some(({ binding }) => binding.breakGlass)) return
    if (outlives) throw new Refused('denied', tooLate(presented), 'expires_ms')
  })
}

const tooLate = ({ untilMs }: Presented): string =>
  `must be at most ${untilMs} (${new Date(untilMs).toISOString()}), when the credential you use expires; another administrator can create a key that lasts longer`

/** `action` deletes one of the principal's credentials, or revokes all of them. */
export function checkRevocation(
  records: Records,
  giver: Giver,
  principal: PrincipalRef,
  action: string,
): Outcome<undefined> {
  if (isSame(principal)(giver.principal)) return good(undefined)
  const needed = lockingOut(principal, action, { records, nowMs: giver.nowMs })
  return outcomeOf(() => demandAll(records, giver, needed))
}

/** The caller who configures an OIDC issuer can log in as any of its subjects. */
export function checkIssuer(records: Records, giver: Giver, issuer: string): Outcome<undefined> {
  const isSubject = ({ kind, id }: PrincipalRef) =>
    kind === 'federated' && id.startsWith(`${issuer}#`)
  const error = `users of issuer ${issuer} have permissions that you do not hold, or have them for longer than you`
  const held = heldBy(isSubject, { records, nowMs: giver.nowMs })
  return outcomeOf(() => demandAll(records, giver, held, error, GRANTING.bind))
}

function demandAll(
  records: Records,
  giver: Giver,
  all: readonly Opened[],
  error?: string,
  unless?: string,
): void {
  const holdings = new Holdings(giver, records)
  for (const opened of all) holdings.demand({ ...(error && { error }), ...opened }, unless)
}

function outcomeOf(check: () => void): Outcome<undefined> {
  try {
    check()
    return good(undefined)
  } catch (error) {
    if (!(error instanceof Refused)) throw error
    return { ok: false, problem: error.problem }
  }
}
