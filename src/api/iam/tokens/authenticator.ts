/**
 * Authenticates calls by access token, API key or client certificate. A token's signature is
 * verified once and cached; revocation is checked on every call.
 */

import type { X509Certificate } from 'node:crypto'
import { type Bytes, equalBytes } from '../../../base/bytes.ts'
import { certificatePrincipal, spiffeNamesOf } from '../../../core/access/certificate.ts'
import { parseSubject } from '../../../core/access/subject.ts'
import type { Permission } from '../../../core/access/types.ts'
import { type AccessClaims, streamEndMs } from '../../../core/iam/token/claims.ts'
import type { CredentialRecord } from '../../../core/iam/token/records.ts'
import { parseScope } from '../../../core/iam/token/scope.ts'
import { headerOf, looksLikeJwt, MAX_TOKEN_LENGTH } from '../../../formats/iam/jwt.ts'
import { Code, Status } from '../../../rpc/grpc/status.ts'
import type { Authenticator, CallCredentials, Caller } from '../../access/gate.ts'
import { bearerCredentialOf } from '../../access/gate.ts'
import type { TokenVerifier } from './access-tokens.ts'
import type { Credentials } from './credentials.ts'
import type { TokenDeps } from './deps.ts'
import type { Keyring } from './keyring.ts'
import { looksLikeApiKey, parseApiKey } from './opaque-tokens.ts'

/** etcd clients match on this text and then log in again. */
const INVALID_TOKEN = new Status(Code.UNAUTHENTICATED, 'etcdserver: invalid auth token')
const ETCD_NO_CREDENTIAL = new Status(Code.INVALID_ARGUMENT, 'etcdserver: user name is empty')
const NO_CREDENTIAL = new Status(
  Code.UNAUTHENTICATED,
  'authentication required: send an API key or access token as `authorization: Bearer`; with the plasma command, use --token, PLASMA_TOKEN or `plasma iam login`',
)
const SEVERAL_SPIFFE_IDS = new Status(
  Code.UNAUTHENTICATED,
  'authentication required: the client certificate has more than one SPIFFE ID, so it names no principal; use a certificate with exactly one, or send an API key or access token',
)

const STALE_POLICY_STATUS = new Status(
  Code.UNAVAILABLE,
  "iam: unavailable: this node's copy of the policy is stale; try another node",
)

const CERTIFICATE_EXPIRED = new Status(
  Code.UNAUTHENTICATED,
  'the client certificate has expired; reconnect with a renewed one',
)

const MAX_CACHED_TOKENS = 10_000

const CACHED_CHECKS = 'plasma_iam_token_checks_total{by="memory"}'
const SIGNATURE_CHECKS = 'plasma_iam_token_checks_total{by="signature"}'

interface Verified {
  readonly kid: string | undefined
  readonly claims: AccessClaims
  readonly caller: Caller
}

/** What an open stream depends on. Its signing key may be retired, but not replaced. */
interface StreamToken {
  readonly claims: AccessClaims
  readonly rootId: Bytes
}

export interface AuthenticatorDeps
  extends Pick<
    TokenDeps,
    'bootstrap' | 'catchUp' | 'clock' | 'issuer' | 'meter' | 'policy' | 'trustDomain'
  > {
  readonly verifier: TokenVerifier
  readonly keyring: Pick<Keyring, 'rootId'>
  readonly credentials: Credentials
}

export class TokenAuthenticator implements Authenticator {
  readonly #deps: AuthenticatorDeps
  readonly #verified = new Map<string, Verified>()
  /** The token of each caller, for as long as a stream holds the caller. */
  readonly #streamTokens = new WeakMap<Caller, StreamToken>()
  /** Reusing one `Caller` per credential lets its scope be compiled only once. */
  readonly #byRecord = new WeakMap<CredentialRecord, Caller>()
  readonly #byCertificate = new WeakMap<X509Certificate, Caller>()

  constructor(deps: AuthenticatorDeps) {
    this.#deps = deps
  }

  authenticate(
    { fields, peer }: CallCredentials,
    established?: Caller,
  ): Caller | Status | Promise<Caller | Status> {
    // A stale cache could be missing revocations.
    if (!this.#deps.policy.isFresh) return STALE_POLICY_STATUS
    // A client cannot replace the token of an open stream, so the stream lasts as long as the
    // credential for which the token was issued.
    const token = established && this.#streamTokens.get(established)
    if (established !== undefined && token !== undefined) {
      const { verifier, keyring } = this.#deps
      return verifier.isStreamValid(token.claims) && equalBytes(token.rootId, keyring.rootId)
        ? established
        : this.#countFailure(INVALID_TOKEN)
    }
    const credential = bearerCredentialOf(fields)
    // This thread already knows the key of an open stream. If it waited to catch up, the stream
    // would go on meanwhile with a key that has ended.
    if (established?.method === 'api-key')
      return this.#countFailure(this.#authenticateKey(credential ?? '') ?? INVALID_TOKEN)
    const result =
      credential === undefined
        ? this.#authenticateCertificate({ fields, peer }, established !== undefined)
        : this.authenticateSecret(credential)
    return result instanceof Promise
      ? result.then((resolved) => this.#countFailure(resolved))
      : this.#countFailure(result)
  }

  /**
   * Whether the credential of an admitted call has ended, by the records that this thread has now.
   */
  hasEnded({ fields }: CallCredentials, caller: Caller): boolean {
    const credential = bearerCredentialOf(fields) ?? ''
    if (caller.method === 'bootstrap') return this.#deps.bootstrap(credential) === undefined
    const token = this.#streamTokens.get(caller)
    if (token !== undefined) return !this.#deps.verifier.isStillValid(token.claims)
    return caller.method === 'api-key' && this.#authenticateKey(credential) === undefined
  }

  #countFailure(result: Caller | Status): Caller | Status {
    if (result instanceof Status) this.#deps.meter.count('plasma_iam_callers_refused_total')
    return result
  }

  /** Authenticates an access token, an API key or the bootstrap credential. */
  authenticateSecret(text: string): Caller | Status | Promise<Caller | Status> {
    const cached = this.#authenticateCached(text)
    if (cached !== undefined) return cached
    return looksLikeApiKey(text) ? this.#authenticateNewKey(text) : this.#verify(text)
  }

  /** Returns undefined if authentication needs a signature check or a poll of the records. */
  #authenticateCached(text: string): Caller | Status | undefined {
    if (looksLikeApiKey(text)) {
      return parseApiKey(text) === undefined ? INVALID_TOKEN : this.#authenticateKey(text)
    }
    if (!looksLikeJwt(text)) return this.#deps.bootstrap(text) ?? INVALID_TOKEN
    const verified = this.#verified.get(text)
    if (verified === undefined) return undefined
    this.#deps.meter.count(CACHED_CHECKS)
    const { verifier } = this.#deps
    const isValid = verifier.hasKey(verified.kid) && verifier.isStillValid(verified.claims)
    return isValid ? verified.caller : INVALID_TOKEN
  }

  async #verify(token: string): Promise<Caller | Status> {
    const { verifier, keyring, issuer, meter } = this.#deps
    meter.count(SIGNATURE_CHECKS)
    const claims = await verifier.verify(token, issuer)
    const principal = claims && parseSubject(claims.sub)
    if (claims === undefined || principal === undefined) return this.#unknownCredential()
    // The keys may have been replaced during the verification.
    const kid = headerOf(token, MAX_TOKEN_LENGTH)?.kid
    if (!verifier.hasKey(kid)) return INVALID_TOKEN
    const caller: Caller = {
      principal,
      ceiling: ceilingOf(claims.scope ?? ''),
      expiresMs: claims.exp * 1000,
      credentialExpiresMs: streamEndMs(claims),
      credentialId: claims.act === undefined ? claims.sid : undefined,
      isDelegated: claims.act !== undefined,
      epoch: claims.cuts?.[0] ?? 0,
      method: 'token',
    }
    if (this.#verified.size >= MAX_CACHED_TOKENS) this.#verified.clear()
    this.#verified.set(token, { kid, claims, caller })
    this.#streamTokens.set(caller, { claims, rootId: keyring.rootId })
    return caller
  }

  /** The key may have just been created on another node. */
  async #authenticateNewKey(text: string): Promise<Caller | Status> {
    await this.#deps.catchUp()
    return this.#authenticateKey(text) ?? this.#unknownCredential()
  }

  /** Rejects a credential that has not become valid by catching up. */
  #unknownCredential(): Status {
    return this.#deps.policy.isCutOff ? STALE_POLICY_STATUS : INVALID_TOKEN
  }

  #authenticateKey(text: string): Caller | undefined {
    const { credentials, clock } = this.#deps
    const record = credentials.verifyApiKey(text, clock.wallMs())
    if (record === undefined) return undefined
    const { principal, scope, expiresMs, epoch } = record
    return memoize(this.#byRecord, record, () => ({
      principal,
      ceiling: ceilingOf(scope),
      expiresMs: expiresMs === 0 ? Number.POSITIVE_INFINITY : expiresMs,
      epoch,
      method: 'api-key',
    }))
  }

  #authenticateCertificate(
    call: CallCredentials,
    isFinal: boolean,
  ): Caller | Status | Promise<Caller | Status> {
    const { catchUp, policy, trustDomain } = this.#deps
    const { certificate } = call.peer
    const principal = certificate && certificatePrincipal(certificate, trustDomain)
    if (principal === undefined) return noCredentialStatus(call)
    if (!policy.isActive(principal)) {
      if (isFinal) return noCredentialStatus(call)
      // The principal may have just been created on another node.
      return catchUp().then(() =>
        policy.isCutOff ? STALE_POLICY_STATUS : this.#authenticateCertificate(call, true),
      )
    }
    const caller = memoize(
      this.#byCertificate,
      certificate as X509Certificate,
      ({ validToDate }) => ({
        principal,
        ceiling: undefined,
        expiresMs: validToDate.getTime(),
        method: 'certificate',
      }),
    )
    // `notAfter` is inclusive (RFC 5280, 4.1.2.5). The TLS listener normally closes the connection
    // within that second.
    return this.#deps.clock.wallMs() < caller.expiresMs + 1000 ? caller : CERTIFICATE_EXPIRED
  }
}

function memoize<K extends object>(
  callers: WeakMap<K, Caller>,
  key: K,
  create: (key: K) => Caller,
): Caller {
  let caller = callers.get(key)
  if (caller === undefined) {
    caller = create(key)
    callers.set(key, caller)
  }
  return caller
}

function noCredentialStatus({ fields, peer: { certificate } }: CallCredentials): Status {
  if (fields[':path']?.startsWith('/etcdserverpb.')) return ETCD_NO_CREDENTIAL
  return certificate && spiffeNamesOf(certificate).length > 1 ? SEVERAL_SPIFFE_IDS : NO_CREDENTIAL
}

/**
 * Parses an OAuth scope into the upper bound on a caller's permissions; undefined if unrestricted.
 */
const ceilingOf = (scope: string): readonly Permission[] | undefined =>
  scope === '' ? undefined : parseScope(scope)
