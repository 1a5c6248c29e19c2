/** Why a request of OAuth fails, in the words of RFC 6749. */

import type { Outcome, Problem } from '../../../core/iam/outcome.ts'

export type OAuthErrorCode =
  | 'invalid_request'
  | 'invalid_client'
  | 'invalid_grant'
  | 'invalid_scope'
  | 'unsupported_grant_type'
  | 'temporarily_unavailable'
  // RFC 8628 has a word for it.
  | 'slow_down'

const STATUSES: Partial<Record<OAuthErrorCode, number>> = {
  invalid_client: 401,
  temporarily_unavailable: 503,
  slow_down: 429,
}

export class OAuthError extends Error {
  override readonly name = 'OAuthError'
  readonly code: OAuthErrorCode

  constructor(code: OAuthErrorCode, text: string) {
    super(text)
    this.code = code
  }

  get status(): number {
    return STATUSES[this.code] ?? 400
  }
}

/** What the desk gave; throws what it refused. */
export function taken<T>(outcome: Outcome<T>): T {
  if (outcome.ok) return outcome.value
  throw new OAuthError(codeOf(outcome.problem), outcome.problem.text)
}

function codeOf({ reason, field }: Problem): OAuthErrorCode {
  if (reason === 'invalid') return field === 'scope' ? 'invalid_scope' : 'invalid_request'
  if (reason === 'too-often') return 'slow_down'
  return reason === 'denied' ? 'invalid_grant' : 'temporarily_unavailable'
}
