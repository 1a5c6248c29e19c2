/**
 * JSON Web Tokens, signed and read. Whoever reads one says beforehand what it must be: its type, by whom, for whom, and
 * with which algorithms each key may be used. Of the token's own header only `kid` counts, as a name to look up; keys and
 * addresses that it brings along are not looked at.
 */

import {
  type CryptoKey,
  decodeJwt,
  decodeProtectedHeader,
  errors,
  type JWTPayload,
  jwtVerify,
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
  readonly key: CryptoKey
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

/** Never rejects for what a token is. */
export async function readJwt(
  token: string,
  keyOf: KeyLookup,
  { type, issuer, audience, claims, nowMs, allowExpired }: Expected,
): Promise<Read<JWTPayload>> {
  const kid = keyNameIn(token)
  if (kid === undefined) return unread('malformed')
  const found = await keyOf(kid)
  if (found === undefined) return unread('unknown-key')
  try {
    const { payload } = await jwtVerify(token, found.key, {
      algorithms: [...found.algorithms],
      ...(issuer !== undefined && { issuer }),
      ...(audience !== undefined && { audience }),
      ...(type !== undefined && { typ: type }),
      requiredClaims: [...claims],
      clockTolerance: allowExpired ? Number.MAX_SAFE_INTEGER : SKEW_SECONDS,
      currentDate: new Date(nowMs),
    })
    const early = typeof payload.iat === 'number' && payload.iat > nowMs / 1000 + SKEW_SECONDS
    // One audience alone: a token for several is good for each of them against the others.
    const [aud, ...others] = [payload.aud ?? []].flat()
    if (early || aud === undefined || others.length > 0) return unread('unfit')
    return { ok: true, claims: { ...payload, aud } }
  } catch (error) {
    return unread(faultOf(error))
  }
}

/** Undefined: it is no signed token, or names its key in no way that a key is named here. */
function keyNameIn(token: string): string | undefined {
  if (token.length > TOKEN_MAX) return undefined
  const parts = token.split('.')
  if (parts.length !== 3) return undefined
  try {
    const twins = parts.slice(0, 2).some((part) => hasTwinKeys(textIn(part)))
    const { kid } = decodeProtectedHeader(token)
    return !twins && typeof kid === 'string' && isKeyName(kid) ? kid : undefined
  } catch {
    return undefined
  }
}

/** A name to look up, never a path or a question. */
export const isKeyName = (kid: string): boolean => /^[\w.~=+-]{1,128}$/.test(kid)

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

/** Who says to have issued it: to find out whose keys would prove that. */
export function issuerIn(token: string): string | undefined {
  if (token.length > TOKEN_MAX) return undefined
  try {
    const { iss } = decodeJwt(token)
    return typeof iss === 'string' ? iss : undefined
  } catch {
    return undefined
  }
}
