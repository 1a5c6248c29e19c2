/**
 * Checks the calls that exchange a credential for a token, and what `WhoAmI` says about a
 * credential.
 */

import type * as wire from '../../../generated/proto/iam/v1/token.ts'
import type { Violation } from '../../engine/report.ts'
import {
  type Attempt,
  type ExchangedToken,
  exchangeOf,
  TOKEN_EXCHANGE,
} from '../workload/history.ts'
import { isScopeWithin } from './escalation.ts'
import { issuerDuring } from './issuers.ts'
import { intervalOf, type RunModel } from './model.ts'
import { nameOf } from './policy-model.ts'
import { scopeOf } from './policy-records.ts'
import { AUTHENTICATE, ceilingOf, ISSUE_TOKEN, isUsable } from './token-model.ts'
import { verdictFor } from './verdict.ts'

export function checkLogins(model: RunModel): Violation[] {
  const sessions = new Set([...model.tokens.sessions.values()].map(({ session }) => session))
  const problems = [
    ...model.history.attempts.map((attempt) => [attempt, problemOf(attempt, model)] as const),
    ...[...sessions].flatMap((session) => [...session.problems()]),
  ]
  return problems.flatMap(([attempt, problem]) =>
    problem ? [model.violation('iam.tokens', attempt, problem)] : [],
  )
}

export const isRejectedLogin = ({ method, failure }: Attempt): boolean =>
  [ISSUE_TOKEN, AUTHENTICATE].includes(method) &&
  /^iam: (denied|too-often)|authentication failed/.test(failure?.text ?? '')

function problemOf(attempt: Attempt, model: RunModel): string | undefined {
  if (attempt.method === 'iam.v1.IamToken/WhoAmI') return identityProblem(attempt, model)
  if (attempt.method === TOKEN_EXCHANGE) return delegationProblem(attempt, model)
  if (attempt.method !== ISSUE_TOKEN && attempt.method !== AUTHENTICATE) return undefined
  const { request, response } = exchangeOf<wire.IssueTokenRequest, wire.IssueTokenResponse>(attempt)
  if (request.proof?.$case === 'outsideToken')
    return federationProblem(attempt, request.proof.value, model)
  const { tokens, policies } = model
  const { staleUs } = policies.bounds
  const interval = intervalOf(attempt)
  const credential = tokens.presentedBy(attempt)
  if (credential === undefined) return response && 'accepts a credential that was never issued'
  if (isRejectedLogin(attempt))
    return tokens.mayBeInvalid(credential, interval, staleUs)
      ? undefined
      : 'rejects a valid credential'
  const isWithin = isScopeWithin(request.scope ?? '', credential.scope)
  if (response === undefined)
    return isWithin && attempt.failure?.text.includes('scope exceeds')
      ? 'refuses a narrower scope'
      : undefined
  const isActive = policies
    .during(interval, staleUs)
    .some((policy) => isUsable(credential.principal, policy))
  if (!isActive || !tokens.mayBeValid(credential, interval, staleUs))
    return 'accepts a credential that has expired or was revoked'
  if (request.scope && !isWithin) return 'issues a token with a wider scope'
  const expiresMs =
    1000 * claimsOf(response.accessToken ?? (response as { token?: string }).token).exp
  const limitMs = credential.token
    ? 1000 * claimsOf(credential.token).exp
    : credential.origin.expiresMs
  return expiresMs > limitMs ? 'issues a token that outlives its credential' : undefined
}

/**
 * A delegated token needs two valid credentials and the permission to act for its subject. It names
 * everyone who acts through it.
 */
function delegationProblem(attempt: Attempt, model: RunModel): string | undefined {
  const { tokens, policies } = model
  const { staleUs } = policies.bounds
  const interval = intervalOf(attempt)
  const { request, response } = exchangeOf<ExchangedToken, ExchangedToken>(attempt)
  const [client, subject] = [tokens.presentedBy(attempt), tokens.credentialOf(request.token)]
  if (!client || !subject || !response) return 'accepts a credential that was never issued'
  if (![client, subject].every((each) => tokens.mayBeValid(each, interval, staleUs)))
    return 'accepts a credential that has expired or was revoked'
  const sourceIp = attempt.address
  const actor = { principal: client.principal, ceiling: ceilingOf(client.scope), sourceIp }
  const { kind, id } = subject.principal
  const need = { action: 'iam:token:act-for', resource: { kind, id, ...scopeOf(id) } }
  const isAllowed =
    nameOf(client.principal) === nameOf(subject.principal) ||
    policies.some(interval, staleUs, (moment) => verdictFor(actor, need, moment) !== 'deny')
  if (!isAllowed) return 'is allowed without iam:token:act-for'
  const named = JSON.stringify(claimsOf(response.token).act ?? '')
  const actors = tokens.credentialOf(response.token)?.actors?.map((each) => nameOf(each.principal))
  const missing = actors?.find((name) => !named.includes(`"${name}"`))
  return missing && `issues a token that does not name its actor ${missing}`
}

export const claimsOf = (
  token: string,
): { readonly exp: number; readonly jti: string; readonly act?: unknown } =>
  JSON.parse(Buffer.from(token.split('.')[1] ?? '', 'base64url').toString())

/** A genuine ID token must be accepted exactly while its issuer is registered. */
function federationProblem(
  attempt: Attempt,
  token: string,
  { history, policies }: RunModel,
): string | undefined {
  const proof = history.proofs.get(token)
  if (proof === undefined || !('subject' in proof))
    return attempt.failure ? undefined : 'accepts an invalid ID token'
  const issuer = issuerDuring(attempt, proof.subject.id, history)
  if (isRejectedLogin(attempt) && issuer.isRegistered) return 'rejects a valid ID token'
  return attempt.failure === undefined &&
    issuer.wasRemovedBy(attempt.invokeUs - policies.bounds.staleUs)
    ? 'accepts a token of an issuer that was removed'
    : undefined
}

function identityProblem(attempt: Attempt, { tokens }: RunModel): string | undefined {
  const { response } = exchangeOf<unknown, wire.WhoAmIResponse>(attempt)
  const credential = tokens.presentedBy(attempt)
  if (response === undefined || credential === undefined) return undefined
  const isSame =
    response.principal === nameOf(credential.principal) &&
    JSON.stringify(ceilingOf(response.scope)) === JSON.stringify(ceilingOf(credential.scope))
  return isSame ? undefined : `names ${response.principal} with the scope "${response.scope}"`
}
