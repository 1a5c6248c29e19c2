/**
 * Who asks, by what a call shows: an access token, an API key, or a client certificate that names a principal. A token's
 * signature is checked once; that nobody took it back, each time.
 *
 * Clients of etcd show theirs as `token`, all others as `authorization: Bearer`.
 */

import type { X509Certificate } from 'node:crypto'
import { type AccessClaims, principalIn, streamEndMs } from '../../../core/iam/token/claims.ts'
import type { CredentialRecord } from '../../../core/iam/token/records.ts'
import { permissionsIn } from '../../../core/iam/token/scope.ts'
import type { Permission, PrincipalRef } from '../../../core/iam/types.ts'
import { Code, Status } from '../../../rpc/grpc/status.ts'
import type { Fields } from '../../../rpc/transport.ts'
import type { Authenticator, Caller, Proof } from '../../gate/caller.ts'
import { apiKeyParts, looksLikeApiKey } from '../formats/tokens/api-key.ts'
import { looksLikeJwt } from '../formats/tokens/jwt.ts'
import type { AccessReader } from './access-reader.ts'
import type { Credentials } from './credentials.ts'
import type { TokenParts } from './parts.ts'

/** In etcd's words: its clients log in again when they hear them. */
export const INVALID = new Status(Code.UNAUTHENTICATED, 'etcdserver: invalid auth token')
const ETCD_NOBODY = new Status(Code.INVALID_ARGUMENT, 'etcdserver: user name is empty')
const NOBODY = new Status(
  Code.UNAUTHENTICATED,
  'who asks? Send `authorization: Bearer` and an access token or API key (`plasma iam login`)',
)

const UNKNOWN = new Status(
  Code.UNAVAILABLE,
  'iam: unavailable: this node has not heard of the policy for too long: ask another one',
)

const CERTIFICATE_EXPIRED = new Status(
  Code.UNAUTHENTICATED,
  'the client certificate has expired; reconnect with a renewed one',
)

/** Verified tokens that are remembered. */
const REMEMBERED_MAX = 10_000

/** Most calls come with a token that this thread has seen before. */
const REMEMBERED = 'plasma_iam_token_checks_total{by="memory"}'
const READ = 'plasma_iam_token_checks_total{by="signature"}'

interface Verified {
  readonly claims: AccessClaims
  readonly caller: Caller
}

export interface AuthenticatorParts
  extends Pick<
    TokenParts,
    'bootstrap' | 'catchUp' | 'clock' | 'issuer' | 'meter' | 'policy' | 'trustDomain'
  > {
  readonly reader: AccessReader
  readonly credentials: Credentials
}

export class TokenAuthenticator implements Authenticator {
  readonly #parts: AuthenticatorParts
  readonly #verified = new Map<string, Verified>()
  /** The token of each caller, for as long as a stream holds the caller. */
  readonly #claims = new WeakMap<Caller, AccessClaims>()
  /** One object for each proof, so that what it is narrowed to is compiled once. */
  readonly #byRecord = new WeakMap<CredentialRecord, Caller>()
  readonly #byCertificate = new WeakMap<X509Certificate, Caller>()

  constructor(parts: AuthenticatorParts) {
    this.#parts = parts
  }

  whoAsks(
    { fields, peer }: Proof,
    established?: Caller,
  ): Caller | Status | Promise<Caller | Status> {
    // What was taken back would not be known either.
    if (!this.#parts.policy.isKnown) return UNKNOWN
    // A client cannot replace the token of an open stream, so the stream follows the credential behind it.
    const claims = established && this.#claims.get(established)
    if (established !== undefined && claims !== undefined) {
      return this.#parts.reader.keepsStream(claims) ? established : this.#refused(INVALID)
    }
    const shown = credentialIn(fields)
    if (shown === undefined)
      return this.#refused(this.#certified(peer.certificate) ?? nobody(fields))
    const who = this.whose(shown)
    return who instanceof Promise ? who.then((it) => this.#refused(it)) : this.#refused(who)
  }

  #refused(who: Caller | Status): Caller | Status {
    if (who instanceof Status) this.#parts.meter.count('plasma_iam_callers_refused_total')
    return who
  }

  /** Of an access token, an API key or the bootstrap credential. */
  whose(text: string): Caller | Status | Promise<Caller | Status> {
    const known = this.whoseAtOnce(text)
    if (known !== undefined) return known
    return looksLikeApiKey(text) ? this.#keyOfOthers(text) : this.#verify(text)
  }

  /** Undefined: that takes a signature, or a question to other nodes. */
  whoseAtOnce(text: string): Caller | Status | undefined {
    if (looksLikeApiKey(text)) {
      return apiKeyParts(text) === undefined ? INVALID : this.#keyHolder(text)
    }
    if (!looksLikeJwt(text)) return this.#parts.bootstrap(text) ?? INVALID
    const verified = this.#verified.get(text)
    if (verified === undefined) return undefined
    this.#parts.meter.count(REMEMBERED)
    return this.#parts.reader.isStillGood(verified.claims) ? verified.caller : INVALID
  }

  async #verify(token: string): Promise<Caller | Status> {
    const { reader, issuer, meter } = this.#parts
    meter.count(READ)
    const claims = await reader.read(token, issuer)
    const principal = claims && principalIn(claims.sub)
    if (claims === undefined || principal === undefined) return INVALID
    const caller: Caller = {
      principal,
      ceiling: ceilingOf(claims.scope ?? ''),
      expiresMs: claims.exp * 1000,
      credentialExpiresMs: streamEndMs(claims),
      credentialId: claims.act === undefined ? claims.sid : undefined,
      method: 'token',
    }
    if (this.#verified.size >= REMEMBERED_MAX) this.#verified.clear()
    this.#verified.set(token, { claims, caller })
    this.#claims.set(caller, claims)
    return caller
  }

  /** Another node may have made it a moment ago. */
  async #keyOfOthers(text: string): Promise<Caller | Status> {
    await this.#parts.catchUp()
    return this.#keyHolder(text) ?? INVALID
  }

  #keyHolder(text: string): Caller | undefined {
    const { credentials, clock } = this.#parts
    const record = credentials.ownerOf(text, clock.wallMs())
    if (record === undefined) return undefined
    const { principal, scope, expiresMs } = record
    return remembered(this.#byRecord, record, () => ({
      principal,
      ceiling: ceilingOf(scope),
      expiresMs: expiresMs === 0 ? Number.POSITIVE_INFINITY : expiresMs,
      method: 'api-key',
    }))
  }

  #certified(certificate: X509Certificate | undefined): Caller | Status | undefined {
    const principal = certificate && principalOf(certificate, this.#parts.trustDomain)
    if (principal === undefined || !this.#parts.policy.isActive(principal)) return undefined
    const caller = remembered(
      this.#byCertificate,
      certificate as X509Certificate,
      ({ validToDate }) => ({
        principal,
        ceiling: undefined,
        expiresMs: validToDate.getTime(),
        method: 'certificate',
      }),
    )
    // `notAfter` is inclusive (RFC 5280, 4.1.2.5). The TLS listener normally closes the connection within that second.
    return this.#parts.clock.wallMs() < caller.expiresMs + 1000 ? caller : CERTIFICATE_EXPIRED
  }
}

function remembered<K extends object>(
  callers: WeakMap<K, Caller>,
  key: K,
  make: (key: K) => Caller,
): Caller {
  let caller = callers.get(key)
  if (caller === undefined) {
    caller = make(key)
    callers.set(key, caller)
  }
  return caller
}

/** What a call shows: of `authorization`, where clients of etcd's gateway leave `Bearer` out, or of `token`. */
export const credentialIn = ({ authorization, token }: Fields): string | undefined =>
  authorization?.replace(/^Bearer +/i, '') ?? token

const nobody = (fields: Fields): Status =>
  fields[':path']?.startsWith('/etcdserverpb.') ? ETCD_NOBODY : NOBODY

const ceilingOf = (scope: string): readonly Permission[] | undefined =>
  scope === '' ? undefined : permissionsIn(scope)

/** By `spiffe://any/user/ada` among its names, where only the CA can have put it. Common names are for people. */
export function principalOf(
  { subjectAltName = '' }: X509Certificate,
  trustDomain?: string,
): PrincipalRef | undefined {
  // Node writes a name with special characters as a JSON string, which may contain the separator.
  const names = subjectAltName.match(/(?:"(?:[^"\\]|\\.)*"|[^,"])+/g) ?? []
  const [id = '', ...others] = names
    .map((name) => name.trim())
    .filter((name) => /^URI:"?spiffe:/i.test(name))
  const [, domain, subject] = /^URI:spiffe:\/\/([^/]+)\/([^?#]+)$/.exec(id) ?? []
  if (subject === undefined || others.length > 0) return undefined
  return trustDomain === undefined || domain === trustDomain ? principalIn(subject) : undefined
}
