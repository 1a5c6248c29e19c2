/** What is kept about tokens and followed by every node: keys, credentials, issuers, and what was taken back. Plain data. */

import type { Bytes } from '../../../base/bytes.ts'
import type { PrincipalRef } from '../types.ts'

/** All keys that the cluster itself signs with: one record, so that all nodes make one of what must be one. */
export interface KeyringRecord {
  /** The root key, once under each of the cluster's secrets. */
  readonly roots: readonly SealedRoot[]
  readonly keys: readonly SigningKeyRecord[]
}

export interface SealedRoot {
  /** Names the secret, and tells nothing of it. */
  readonly secret: string
  readonly sealed: Bytes
}

export interface SigningKeyRecord {
  readonly kid: string
  readonly signsFromMs: number
  /** The public half of an Ed25519 pair, as JWK has it. */
  readonly publicX: string
  /** The private half, under the root key. */
  readonly sealed: Bytes
}

/** What a principal proves itself with: an API key, or a key pair of which only the public half is here. */
export interface CredentialRecord {
  readonly kind: 'api-key' | 'key-pair'
  readonly principal: PrincipalRef
  /** For people: where it is used. */
  readonly label: string
  /** The hash of the API key's secret, or the public half of the pair: 32 bytes both. */
  readonly proof: Bytes
  /** What it is narrowed to, as `scope` writes it; empty: nothing. */
  readonly scope: string
  readonly createdMs: number
  /** The principal's latest revoke-all at creation (`Revocations.voidUntil`). */
  readonly cut: number
  /** 0: never. */
  readonly expiresMs: number
}

/** Whom else the cluster believes: an issuer of OpenID Connect. */
export interface IssuerRecord {
  /** Byte for byte as its tokens say it. */
  readonly issuer: string
  /** Whom its tokens must be for: the client's id there. */
  readonly audience: string
  /** The claim that names the principal; `sub` is never given to another. */
  readonly subjectClaim: string
  /** Claims that a token must have, each with one of these values. */
  readonly required: readonly RequiredClaim[]
  /** Addresses inside the house that it may be reached at, as `https://host:port`; all others must be public. */
  readonly origins: readonly string[]
}

export interface RequiredClaim {
  readonly claim: string
  readonly values: readonly string[]
}

/** A token or a session, by its id. */
export interface RevokedRecord {
  /** From then on it would be over anyway. */
  readonly untilMs: number
}

/** All that a principal was given until then is void. */
export interface CutRecord {
  readonly untilMs: number
}

export type TokenChange =
  | { readonly of: 'keyring'; readonly id: string; readonly now: KeyringRecord | undefined }
  | { readonly of: 'credential'; readonly id: string; readonly now: CredentialRecord | undefined }
  | { readonly of: 'issuer'; readonly id: string; readonly now: IssuerRecord | undefined }
  | { readonly of: 'revoked'; readonly id: string; readonly now: RevokedRecord | undefined }
  | { readonly of: 'cut'; readonly id: string; readonly now: CutRecord | undefined }
