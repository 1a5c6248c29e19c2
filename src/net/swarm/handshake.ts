/**
 * The lane handshake (docs/links.md, section 2). Both sides exchange a hello, an introduction and a decision. A peer
 * learns nothing until it has proved a cluster secret, and no frame is sent before both sides accept.
 *
 * Each proof is an HMAC, keyed by a cluster secret, over the connection's Noise handshake hash and the sender's
 * role. This prevents replay on another connection and reflection.
 *
 * A failed handshake returns a reason instead of throwing. The caller closes the lane.
 */

import type { Bytes } from '../../base/bytes.ts'

import type { Lane } from './lane.ts'
import {
  type ChannelBinding,
  decodeHello,
  decodeIntroduction,
  decodeDecision,
  encodeHello,
  encodeIntroduction,
  encodeDecision,
  type Introduction,
  type Purpose,
  findProvedSecret,
  proveSecret,
  type RejectionCause,
  type Decision,
} from './proof.ts'

export const HANDSHAKE_TIMEOUT_MS = 2_000

export interface VersionRange {
  readonly min: number
  readonly max: number
}

/** This node's handshake parameters. */
export interface HandshakeOptions {
  readonly secrets: readonly string[]
  readonly versions: VersionRange
  readonly introduction: Introduction
}

/** A peer that has proved the cluster secret. */
export interface AuthenticatedPeer {
  readonly introduction: Introduction
  readonly purpose: Purpose
  readonly wireVersion: number
}

/** A failure without `cause` is transient: the connection closed or sent malformed data. */
export type AuthResult =
  | { readonly ok: true; readonly partner: AuthenticatedPeer }
  | { readonly ok: false; readonly cause?: RejectionCause; readonly reason: string }

/** Exchanges hello and introduction. The responder passes no `purpose` and adopts the initiator's. */
export async function authenticate(
  lane: Lane,
  options: HandshakeOptions,
  purpose: Purpose | undefined,
): Promise<AuthResult> {
  const ours: ChannelBinding = { handshakeHash: lane.handshakeHash, byInitiator: lane.initiator }
  const theirs: ChannelBinding = { handshakeHash: lane.handshakeHash, byInitiator: !lane.initiator }
  const timer = setTimeout(() => lane.close('handshake timed out'), HANDSHAKE_TIMEOUT_MS)
  try {
    if (purpose !== undefined) lane.writeHandshake(buildHello(options, options.secrets, purpose, ours))
    const other = decodeHello(await lane.readHandshake())
    const secret = findProvedSecret(options.secrets, other, theirs)
    if (purpose === undefined) {
      lane.writeHandshake(buildHello(options, secret === undefined ? [] : options.secrets, other.purpose, ours))
    }
    if (secret === undefined) return rejected('secret', 'the nodes have no cluster secret in common')
    const wireVersion = commonVersion(options.versions, other)
    if (wireVersion === undefined) return rejected('version', versionMismatch(options.versions, other))
    lane.markAuthenticated()
    lane.writeHandshake(encodeIntroduction(options.introduction, secret, ours))
    const introduction = decodeIntroduction(await lane.readHandshake(), options.secrets, theirs)
    if (introduction === undefined) return rejected('secret', 'the introduction has an invalid MAC')
    return { ok: true, partner: { introduction, purpose: other.purpose, wireVersion } }
  } catch (error) {
    return failed(errorMessage(error))
  } finally {
    clearTimeout(timer)
  }
}

/**
 * Exchanges decisions. The side that `decides` waits for the other's decision first, so both keep the same one of
 * two simultaneous connections.
 */
export async function exchangeDecisions(
  lane: Lane,
  decides: boolean,
  decide: () => Promise<Decision>,
): Promise<Decision> {
  const timer = setTimeout(() => lane.close('handshake timed out'), HANDSHAKE_TIMEOUT_MS)
  try {
    if (!decides) {
      const own = await decide()
      lane.writeHandshake(encodeDecision(own))
      if (own.answer !== 'accepted') return own
    }
    const other = decodeDecision(await lane.readHandshake())
    if (other.answer !== 'accepted' || !decides) return other
    const own = await decide()
    lane.writeHandshake(encodeDecision(own))
    return own
  } catch (error) {
    return { answer: 'later', reason: errorMessage(error) }
  } finally {
    clearTimeout(timer)
  }
}

function buildHello(
  { versions }: HandshakeOptions,
  secrets: readonly string[],
  purpose: Purpose,
  binding: ChannelBinding,
): Bytes {
  return encodeHello({
    protocol: 'plasma link',
    minVersion: versions.min,
    maxVersion: versions.max,
    purpose,
    proofs: secrets.map((secret) => proveSecret(secret, purpose, binding)),
  })
}

interface Offer {
  readonly minVersion: number
  readonly maxVersion: number
}

function commonVersion(ours: VersionRange, theirs: Offer): number | undefined {
  const best = Math.min(ours.max, theirs.maxVersion)
  return best >= ours.min && best >= theirs.minVersion ? best : undefined
}

function versionMismatch(ours: VersionRange, theirs: Offer): string {
  const range = `${theirs.minVersion} to ${theirs.maxVersion}`
  return `the peer supports wire versions ${range}, this node ${ours.min} to ${ours.max}`
}

const rejected = (cause: RejectionCause, reason: string): AuthResult => ({ ok: false, cause, reason })
const failed = (reason: string): AuthResult => ({ ok: false, reason })

function errorMessage(error: unknown): string {

  return error instanceof Error ? error.message : String(error)
}
