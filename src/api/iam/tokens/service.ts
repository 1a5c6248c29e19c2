/**
 * Issues, refreshes, exchanges, revokes and introspects tokens for authenticated clients. The OAuth
 * endpoints, gRPC and etcd's `Authenticate` all use it through `AuditedTokenService`.
 */

import { failure, type Outcome, success } from '../../../core/access/outcome.ts'
import { parseSubject, subjectOf } from '../../../core/access/subject.ts'
import type { PrincipalRef } from '../../../core/access/types.ts'
import { MalformedPolicy } from '../../../core/iam/pattern.ts'
import {
  type AccessClaims,
  downscope,
  streamEndMs,
  subjectsOf,
} from '../../../core/iam/token/claims.ts'
import { isScopeWithin, parseNewScope, parseScope } from '../../../core/iam/token/scope.ts'
import type { IssuedToken, TokenMinter, TokenVerifier } from './access-tokens.ts'
import { type ScopedPrincipal, STALE_POLICY, type TokenDeps } from './deps.ts'
import { BOOTSTRAP_PREFIX, looksLikeApiKey, looksLikeRefreshToken } from './opaque-tokens.ts'
import type { Revoker } from './revoker.ts'
import type { ActiveSession, Sessions } from './sessions.ts'
import type { WriteLimits } from './write-limits.ts'

/** An authenticated OAuth client. */
export interface OAuthClient extends ScopedPrincipal {
  /** The ID of the client's credential. Deleting the credential revokes its tokens. */
  readonly session: string | undefined
  /** Unix time in milliseconds. */
  readonly expiresMs: number
  /**
   * The revocation epoch of the client's credential. Its tokens get this epoch and not the latest,
   * so that they are revoked with the credential, even if that has happened while the request was
   * waiting.
   */
  readonly epoch: number
  /** The access token that the client authenticated with, if any. */
  readonly token: string | undefined
  /** True if that token names another principal as its actor. */
  readonly isDelegated?: boolean | undefined
}

export interface TokenGrant {
  readonly access: IssuedToken
  readonly refresh: string | undefined
}

export interface ExchangeOptions {
  /** Empty keeps the token's scope. */
  readonly scope: string
  /** A principal such as `service-account/billing`, or empty for the cluster. */
  readonly audience: string
}

export interface TokenServiceDeps extends Pick<TokenDeps, 'catchUp' | 'issuer' | 'policy'> {
  readonly minter: TokenMinter
  readonly verifier: TokenVerifier
  readonly sessions: Sessions
  readonly revoker: Revoker
  readonly limits: WriteLimits
}

export class TokenService {
  readonly #deps: TokenServiceDeps

  constructor(deps: TokenServiceDeps) {
    this.#deps = deps
  }

  /** The client credentials grant. The token never exceeds the credential's scope or lifetime. */
  async issueForClient(client: OAuthClient, requestedScope: string): Promise<Outcome<TokenGrant>> {
    const { principal, session, expiresMs, epoch, token } = client
    if (token !== undefined)
      return this.exchange(client, token, { scope: requestedScope, audience: '' })
    const scope = narrowScope(client.scope, requestedScope)
    if (!scope.ok) return scope
    const access = await this.#deps.minter.issue({
      principal,
      client: subjectOf(principal),
      scope: scope.value,
      session,
      epochs: new Map([[subjectOf(principal), epoch]]),
      notAfter: Math.floor(expiresMs / 1000),
      streamEndMs: expiresMs,
    })
    return access.ok ? success({ access: access.value, refresh: undefined }) : access
  }

  /**
   * Starts a session for a principal that an external issuer has authenticated. A principal that
   * logs in very often gets only an access token, which needs no row.
   */
  async issueForFederated(
    principal: PrincipalRef,
    requestedScope: string,
  ): Promise<Outcome<TokenGrant>> {
    const { minter, policy, sessions } = this.#deps
    const now = minter.now()
    if (!now.ok) return now
    const scope = narrowScope('', requestedScope)
    if (!scope.ok) return scope
    if (!policy.isActive(principal)) return INACTIVE_FEDERATED
    const login = { principal, client: subjectOf(principal), scope: scope.value ?? '' }
    if (!this.#deps.limits.admitSession(principal)) {
      const access = await minter.issue({ ...login, scope: scope.value })
      return access.ok ? success({ access: access.value, refresh: undefined }) : access
    }
    const session = await sessions.begin(login, now.value)
    return session.ok ? this.#issueForSession(session.value, scope.value) : session
  }

  async refresh(token: string, requestedScope: string): Promise<Outcome<TokenGrant>> {
    const now = this.#deps.minter.now()
    if (!now.ok) return now
    const rotated = await this.#deps.sessions.rotate(token, now.value, ({ scope }) =>
      narrowScope(scope, requestedScope),
    )
    if (!rotated.ok) return rotated
    const scope = narrowScope(rotated.value.session.scope, requestedScope)
    return scope.ok ? this.#issueForSession(rotated.value, scope.value) : scope
  }

  /**
   * Token exchange (RFC 8693). It never widens or extends a token. Delegation needs
   * `iam:token:act-for`.
   */
  async exchange(
    client: OAuthClient,
    token: string,
    options: ExchangeOptions,
  ): Promise<Outcome<TokenGrant>> {
    const { minter, issuer, policy } = this.#deps
    if (!policy.isFresh) return STALE_POLICY
    const self = subjectOf(client.principal)
    const claims = await this.#verifySubjectToken(token, client)
    const principal = claims && parseSubject(claims.sub)
    if (claims === undefined || principal === undefined)
      return policy.isCutOff ? STALE_POLICY : INVALID_SUBJECT_TOKEN
    const actor = self === claims.sub ? undefined : self
    // The new token would not name the client's own actor, and would survive that actor's
    // revocation.
    if (actor !== undefined && client.isDelegated) return DELEGATED_CLIENT
    if (actor !== undefined && !(await this.#confirm(() => policy.mayActFor(client, principal))))
      return policy.isCutOff ? STALE_POLICY : DELEGATION_DENIED
    const narrowed = catchInvalidScope(() =>
      success(downscope(claims, { scope: options.scope, actor })),
    )
    if (!narrowed.ok) return narrowed
    if (!narrowed.value.ok)
      return narrowed.value.reason === 'scope-too-wide' ? SCOPE_TOO_WIDE : TOO_MANY_ACTORS
    const { scope, act, exp } = narrowed.value
    const inherited = [claims.sub, ...subjectsOf(claims.act)].map(
      (subject, i) => [subject, claims.cuts?.[i] ?? 0] as const,
    )
    const access = await minter.issue({
      principal,
      client: self,
      scope,
      audience: options.audience === '' ? issuer : options.audience,
      session: claims.sid,
      actor: act,
      epochs: new Map([[self, client.epoch], ...inherited]),
      notAfter: exp,
      // A delegated token does not name the actor's credential, so nothing could extend its
      // streams.
      streamEndMs: act === undefined ? streamEndMs(claims) : undefined,
    })
    return access.ok ? success({ access: access.value, refresh: undefined }) : access
  }

  /** Possession of a token suffices to revoke it. An invalid token is not an error (RFC 7009). */
  async revoke(token: string): Promise<Outcome<undefined>> {
    const { minter, verifier, revoker, sessions, policy } = this.#deps
    const now = minter.now()
    if (!now.ok) return now
    if (looksLikeApiKey(token) || token.startsWith(BOOTSTRAP_PREFIX)) return NOT_A_TOKEN
    if (looksLikeRefreshToken(token)) {
      const id = await sessions.idOf(token, now.value)
      if (!id.ok || id.value === undefined) return id.ok ? success(undefined) : id
      return sessions.end(id.value, 'revoked')
    }
    const claims = await verifier.verifyRevocable(token)
    if (claims !== undefined) return revoker.revoke(claims)
    // The token may be signed with a key that this node has yet to hear of.
    return policy.isCutOff ? STALE_POLICY : success(undefined)
  }

  /**
   * Returns undefined if the token is invalid, and fails as `denied` if the client may not inspect
   * it (RFC 7662).
   */
  async introspect(client: OAuthClient, token: string): Promise<Outcome<AccessClaims | undefined>> {
    const { policy, verifier } = this.#deps
    if (!policy.isFresh) return STALE_POLICY
    const claims = await verifier.verify(token)
    if (claims === undefined && policy.isCutOff) return STALE_POLICY
    const self = subjectOf(client.principal)
    if (claims === undefined || [claims.aud, claims.sub, claims.client_id].includes(self)) {
      return success(claims)
    }
    const subject = parseSubject(claims.sub) as PrincipalRef
    if (await this.#confirm(() => policy.isAllowed(client, INTROSPECT, subject)))
      return success(claims)
    if (policy.isCutOff) return STALE_POLICY
    return failure('denied', `${self} may not ${INTROSPECT} for ${claims.sub}`)
  }

  /**
   * Catches up before it denies, so that a permission that was just granted on another node works
   * at once.
   */
  async #confirm(isAllowed: () => boolean): Promise<boolean> {
    if (isAllowed()) return true
    await this.#deps.catchUp()
    return isAllowed()
  }

  /** Accepts only tokens whose audience is the cluster or the client. */
  async #verifySubjectToken(
    token: string,
    { principal }: OAuthClient,
  ): Promise<AccessClaims | undefined> {
    const claims = await this.#deps.verifier.verify(token)
    const isAcceptable = claims?.aud === this.#deps.issuer || claims?.aud === subjectOf(principal)
    return isAcceptable ? claims : undefined
  }

  async #issueForSession(
    { id, session: { principal, client, expiresMs, epoch }, token }: ActiveSession,
    scope: string | undefined,
  ): Promise<Outcome<TokenGrant>> {
    const access = await this.#deps.minter.issue({
      principal,
      client,
      scope,
      session: id,
      epochs: new Map([[subjectOf(principal), epoch]]),
      notAfter: Math.floor(expiresMs / 1000),
      streamEndMs: expiresMs,
    })
    return access.ok ? success({ access: access.value, refresh: token }) : access
  }
}

/** The resource of this action is the subject of the token. */
const INTROSPECT = 'iam:token:introspect'

/** Returns the requested scope if it is within the held one. Undefined means unrestricted. */
const narrowScope = (held: string, requestedScope: string): Outcome<string | undefined> =>
  catchInvalidScope(() => {
    if (requestedScope === '') return success(held === '' ? undefined : held)
    const requested = parseNewScope(requestedScope, held)
    const isNarrower = held === '' || isScopeWithin(requested, parseScope(held))
    return isNarrower ? success(requestedScope) : SCOPE_TOO_WIDE
  })

function catchInvalidScope<T>(read: () => Outcome<T>): Outcome<T> {
  try {
    return read()
  } catch (error) {
    if (error instanceof MalformedPolicy) return failure('invalid', error.message, 'scope')
    throw error
  }
}

const DELEGATED_CLIENT = failure(
  'denied',
  "a delegated token cannot act for a further principal; authenticate with the actor's own credential",
)
const SCOPE_TOO_WIDE = failure(
  'invalid',
  'the requested scope exceeds that of the credential',
  'scope',
)
const NOT_A_TOKEN = failure(
  'invalid',
  'this is a key and not a token, so it was not revoked; delete an API key with `plasma iam key rm`, and end the bootstrap credential by creating an administrator',
  'token',
)
const INACTIVE_FEDERATED = failure('denied', 'the federated principal is not active')
const INVALID_SUBJECT_TOKEN = failure(
  'denied',
  'the subject token is invalid or has another audience',
)
const DELEGATION_DENIED = failure(
  'denied',
  'acting for the subject of this token requires iam:token:act-for, at the highest level at which that subject has a role',
)
const TOO_MANY_ACTORS = failure('denied', 'the token has been delegated too many times')
