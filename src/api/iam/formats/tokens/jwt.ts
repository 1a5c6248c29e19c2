/**
 * JSON Web Tokens, signed and read. Whoever reads one says beforehand what it must be: its type, by whom, for whom, and
 * with which algorithms each key may be used. Of the token's own header only `kid` counts, as a name to look up; keys and
 * addresses that it brings along are not looked at.
 */

import {
  type CryptoKey,
  decodeProtectedHeader,
  errors,
  type JWTPayload,
  jwtVerify,
  type KeyObject,
  type ProtectedHeaderParameters,
  SignJWT,
} from 'jose'
import { hasTwinKeys } from './twin-keys.ts'

export const TOKEN_MAX = 8_192
/** How far the clocks of two machines may differ. */
export const SKEW_SECONDS = 30

export interface SigningKey {
  readonly kid: string
  readonly key: CryptoKey
  readonly algorithm: string
}

/** A public key, and the algorithms that it may be used with: never chosen by a token. */
export interface VerifyingKey {
  readonly key: CryptoKey | KeyObject
  readonly algorithms: readonly string[]
}

export type KeyLookup = (
  kid: string,
) => VerifyingKey | undefined | Promise<VerifyingKey | undefined>

export interface Expected {
  /** Of `typ`; undefined: it may be absent, as in ID tokens. */
  readonly type: string | undefined
  /** Undefined: whoever says so is judged by who reads it. */
  readonly issuer: string | undefined
  /** Undefined: whoever it is for. */
  readonly audience: string | undefined
  /** Claims without which it is none. */
  readonly claims: readonly string[]
  readonly nowMs: number
  /** Skips the checks of `exp` and `nbf`. */
  readonly allowExpired?: boolean
}

export type TokenFault =
  | 'malformed'
  | 'unknown-key'
  /** The signature is wrong, or made in a way that the key is not for. */
  | 'forged'
  | 'expired'
  /** Of another issuer, for another audience, of another type, or without a claim that it needs. */
  | 'unfit'

export type Read<T> = { readonly ok: true; readonly claims: T } | Unread
export interface Unread {
  readonly ok: false
  readonly fault: TokenFault
}

const unread = (fault: TokenFault): Unread => ({ ok: false, fault })

export function signJwt(claims: object, type: string, signer: SigningKey): Promise<string> {
  const header = { alg: signer.algorithm, typ: type, kid: signer.kid }
  return new SignJWT(claims as JWTPayload).setProtectedHeader(header).sign(signer.key)
}

/** Reads a token of this cluster or of a registered key pair. Never rejects for what a token is. */
export async function readJwt(
  token: string,
  keyOf: KeyLookup,
  expected: Expected,
): Promise<Read<JWTPayload>> {
  const kid = headerOf(token, TOKEN_MAX)?.kid
  // The IDs of these keys are base64url thumbprints.
  if (typeof kid !== 'string' || !/^[\w.~=+-]{1,128}$/.test(kid)) return unread('malformed')
  const found = await keyOf(kid)
  if (found === undefined) return unread('unknown-key')
  const read = await verifyJwt(token, found, expected)
  if (!read.ok) return read
  // One audience alone: a token for several is good for each of them against the others.
  const [aud, ...others] = [read.claims.aud ?? []].flat()
  if (aud === undefined || others.length > 0) return unread('unfit')
  return { ok: true, claims: { ...read.claims, aud } }
}

/** Checks the signature and the standard claims. */
export async function verifyJwt(
  token: string,
  { key, algorithms }: VerifyingKey,
  { type, issuer, audience, claims, nowMs, allowExpired }: Expected,
): Promise<Read<JWTPayload>> {
  try {
    const { payload } = await jwtVerify(token, key, {
      algorithms: [...algorithms],
      ...(issuer !== undefined && { issuer }),
      ...(audience !== undefined && { audience }),
      ...(type !== undefined && { typ: type }),
      requiredClaims: [...claims],
      clockTolerance: allowExpired ? Number.MAX_SAFE_INTEGER : SKEW_SECONDS,
      currentDate: new Date(nowMs),
    })
    const early = typeof payload.iat === 'number' && payload.iat > nowMs / 1000 + SKEW_SECONDS
    return early ? unread('unfit') : { ok: true, claims: payload }
  } catch (error) {
    return unread(faultOf(error))
  }
}

/** Undefined: it is not a signed token, is longer than `maxLength` characters, or repeats a JSON key. */
export function headerOf(token: string, maxLength: number): ProtectedHeaderParameters | undefined {
  if (token.length > maxLength) return undefined
  const parts = token.split('.')
  if (parts.length !== 3) return undefined
  try {
    const twins = parts.slice(0, 2).some((part) => hasTwinKeys(textIn(part)))
    return twins ? undefined : decodeProtectedHeader(token)
  } catch {
    return undefined
  }
}

function textIn(part: string): string {
  const text = Buffer.from(part, 'base64url').toString('utf8')
  JSON.parse(text)
  return text
}

function faultOf(error: unknown): TokenFault {
  if (error instanceof errors.JWTExpired) return 'expired'
  if (error instanceof errors.JWTClaimValidationFailed) return 'unfit'
  if (error instanceof errors.JWSSignatureVerificationFailed) return 'forged'
  if (error instanceof errors.JOSEAlgNotAllowed) return 'forged'
  if (error instanceof errors.JOSEError) return 'malformed'
  // The key is of another kind than the algorithm.
  if (error instanceof TypeError) return 'forged'
  throw error
}

/** Whether a text could be one at all. */
export const looksLikeJwt = (text: string): boolean => text.startsWith('eyJ')
