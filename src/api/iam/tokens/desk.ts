/**
 * The desk where tokens are given out, changed, taken back and explained; OAuth's routes, gRPC and etcd's
 * `Authenticate` are windows of it. Who asks has been proven before: by `ClientProof`, or by the gate.
 */

import { bad, good, type Outcome } from '../../../core/iam/outcome.ts'
import { MalformedPolicy } from '../../../core/iam/pattern.ts'
import {
  type AccessClaims,
  narrow,
  principalIn,
  streamEndMs,
  subjectOf,
} from '../../../core/iam/token/claims.ts'
import { isWithin, permissionsIn } from '../../../core/iam/token/scope.ts'
import type { PrincipalRef } from '../../../core/iam/types.ts'
import { looksLikeRefresh } from '../formats/tokens/refresh-token.ts'
import type { AccessReader } from './access-reader.ts'
import { type Issued, type Mint, UNKNOWN } from './mint.ts'
import type { Narrowed, TokenParts } from './parts.ts'
import type { Revoker } from './revoker.ts'
import type { Carried, Sessions } from './sessions.ts'

/** Whoever asks, proven. */
export interface Client extends Narrowed {
  /** The credential that proved it: its tokens end with it. */
  readonly session: string | undefined
  /** Milliseconds since 1970. */
  readonly expiresMs: number
  /** The access token that proved it. */
  readonly token: string | undefined
}

export interface Grant {
  readonly access: Issued
  readonly refresh: string | undefined
}

export interface ExchangeWish {
  /** Empty: as wide as the token. */
  readonly scope: string
  /** Whom the new token is for: a principal like `service-account/billing`; empty: the cluster. */
  readonly audience: string
}

export interface DeskParts extends Pick<TokenParts, 'issuer' | 'policy'> {
  readonly mint: Mint
  readonly reader: AccessReader
  readonly sessions: Sessions
  readonly revoker: Revoker
}

export class TokenDesk {
  readonly #parts: DeskParts

  constructor(parts: DeskParts) {
    this.#parts = parts
  }

  /** For whoever asks, as wide as his proof, or as narrow as he wishes. No token makes one that outlives it. */
  async forClient(client: Client, wished: string): Promise<Outcome<Grant>> {
    const { principal, session, expiresMs, token } = client
    if (token !== undefined) return this.exchange(client, token, { scope: wished, audience: '' })
    const scope = narrowed(client.scope, wished)
    if (!scope.ok) return scope
    const access = await this.#parts.mint.issue({
      principal,
      client: subjectOf(principal),
      scope: scope.value,
      session,
      notAfter: Math.floor(expiresMs / 1000),
      streamEndMs: expiresMs,
    })
    return access.ok ? good({ access: access.value, refresh: undefined }) : access
  }

  /** For somebody whom an outside issuer knows: a session, so that he need not come back soon. */
  async forGuest(principal: PrincipalRef, wished: string): Promise<Outcome<Grant>> {
    const { mint, policy, sessions } = this.#parts
    const now = mint.now()
    if (!now.ok) return now
    const scope = narrowed('', wished)
    if (!scope.ok) return scope
    if (!policy.isActive(principal)) return STRANGER
    const begun = { principal, client: subjectOf(principal), scope: scope.value ?? '' }
    const session = await sessions.begin(begun, now.value)
    return session.ok ? this.#ofSession(session.value, scope.value) : session
  }

  async refresh(token: string, wished: string): Promise<Outcome<Grant>> {
    const now = this.#parts.mint.now()
    if (!now.ok) return now
    const carried = await this.#parts.sessions.carryOn(token, now.value, ({ scope }) =>
      narrowed(scope, wished),
    )
    if (!carried.ok) return carried
    const scope = narrowed(carried.value.session.scope, wished)
    return scope.ok ? this.#ofSession(carried.value, scope.value) : scope
  }

  /** A token for a token (RFC 8693): never wider, never longer; who is not its subject needs leave to act for him. */
  async exchange(client: Client, token: string, wish: ExchangeWish): Promise<Outcome<Grant>> {
    const { mint, issuer, policy } = this.#parts
    if (!policy.isKnown) return UNKNOWN
    const claims = await this.#subjectOf(token, client)
    const principal = claims && principalIn(claims.sub)
    if (claims === undefined || principal === undefined) return NO_SUBJECT
    const self = subjectOf(client.principal)
    const actor = self === claims.sub ? undefined : self
    const { kind, id } = principal
    if (actor !== undefined && !policy.may(client, ACT_FOR, { kind, id })) return NOT_FOR
    const narrowed = attempt(() => good(narrow(claims, { scope: wish.scope, actor })))
    if (!narrowed.ok) return narrowed
    if (!narrowed.value.ok) return narrowed.value.why === 'wider' ? WIDER : TOO_FAR
    const { scope, act, exp } = narrowed.value
    const access = await mint.issue({
      principal,
      client: self,
      scope,
      audience: wish.audience === '' ? issuer : wish.audience,
      session: claims.sid,
      actor: act,
      notAfter: exp,
      // A delegated token does not name the actor's credential, so nothing could extend its streams.
      streamEndMs: act === undefined ? streamEndMs(claims) : undefined,
    })
    return access.ok ? good({ access: access.value, refresh: undefined }) : access
  }

  /** Whoever has a token may end it. What is none is gone already. */
  async revoke(token: string): Promise<Outcome<undefined>> {
    const { mint, reader, revoker, sessions } = this.#parts
    const now = mint.now()
    if (!now.ok) return now
    if (looksLikeRefresh(token)) {
      const id = await sessions.idOf(token, now.value)
      if (!id.ok || id.value === undefined) return id.ok ? good(undefined) : id
      return sessions.end(id.value, 'revoked')
    }
    const claims = await reader.revocable(token)
    return claims === undefined ? good(undefined) : revoker.revoke(claims)
  }

  /** What a token says, to those whom it concerns; undefined: it is none, or none of theirs. */
  async introspect(client: Client, token: string): Promise<Outcome<AccessClaims | undefined>> {
    const { policy, reader } = this.#parts
    if (!policy.isKnown) return UNKNOWN
    const claims = await reader.read(token)
    const self = subjectOf(client.principal)
    if (claims === undefined || [claims.aud, claims.sub, claims.client_id].includes(self)) {
      return good(claims)
    }
    const { kind, id } = principalIn(claims.sub) as PrincipalRef
    return good(policy.may(client, INTROSPECT, { kind, id }) ? claims : undefined)
  }

  /** For the cluster, or for the one who shows it: others' tokens are worth nothing to him. */
  async #subjectOf(token: string, { principal }: Client): Promise<AccessClaims | undefined> {
    const claims = await this.#parts.reader.read(token)
    const isHis = claims?.aud === this.#parts.issuer || claims?.aud === subjectOf(principal)
    return isHis ? claims : undefined
  }

  async #ofSession(
    { id, session: { principal, client, expiresMs, cut }, token }: Carried,
    scope: string | undefined,
  ): Promise<Outcome<Grant>> {
    const access = await this.#parts.mint.issue({
      principal,
      client,
      scope,
      session: id,
      cut,
      streamEndMs: expiresMs,
    })
    return access.ok ? good({ access: access.value, refresh: token }) : access
  }
}

/** On the principal for whom somebody acts. */
const ACT_FOR = 'iam:token:act-for'
const INTROSPECT = 'iam:token:introspect'

/** The wish, if it is within what is held; undefined: nothing narrows it. */
const narrowed = (held: string, wished: string): Outcome<string | undefined> =>
  attempt(() => {
    if (wished === '') return good(held === '' ? undefined : held)
    const isNarrower = held === '' || isWithin(permissionsIn(wished), permissionsIn(held))
    permissionsIn(wished)
    return isNarrower ? good(wished) : WIDER
  })

function attempt<T>(read: () => Outcome<T>): Outcome<T> {
  try {
    return read()
  } catch (error) {
    if (error instanceof MalformedPolicy) return bad('invalid', error.message, 'scope')
    throw error
  }
}

const WIDER = bad('invalid', 'the scope reaches further than what was shown for it', 'scope')
const STRANGER = bad('denied', 'the outside issuer is believed, but nobody here has that name')
const NO_SUBJECT = bad('denied', 'the token to be exchanged is none, or for somebody else')
const NOT_FOR = bad('denied', 'you may not act for the subject of this token (iam:token:act-for)')
const TOO_FAR = bad('denied', 'the token was passed on too often')
