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
  type Binding,
  decodeHello,
  decodeIntroduction,
  decodeVerdict,
  encodeHello,
  encodeIntroduction,
  encodeVerdict,
  type Introduction,
  type Purpose,
  provedSecret,
  proveSecret,
  type RefusalCause,
  type Verdict,
} from './proof.ts'

export const HANDSHAKE_MS = 2_000

export interface VersionRange {
  readonly min: number
  readonly max: number
}

/** This node's handshake parameters. */
export interface Party {
  readonly secrets: readonly string[]
  readonly versions: VersionRange
  readonly introduction: Introduction
}

/** A peer that has proved the cluster secret. */
export interface Partner {
  readonly introduction: Introduction
  readonly purpose: Purpose
  readonly wireVersion: number
}

/** A failure without `cause` is transient: the connection closed or sent malformed data. */
export type Meeting =
  | { readonly met: true; readonly partner: Partner }
  | { readonly met: false; readonly cause?: RefusalCause; readonly reason: string }

/** Exchanges hello and introduction. The responder passes no `purpose` and adopts the initiator's. */
export async function meet(
  lane: Lane,
  party: Party,
  purpose: Purpose | undefined,
): Promise<Meeting> {
  const ours: Binding = { handshakeHash: lane.handshakeHash, byInitiator: lane.initiator }
  const theirs: Binding = { handshakeHash: lane.handshakeHash, byInitiator: !lane.initiator }
  const limit = setTimeout(() => lane.close('handshake timed out'), HANDSHAKE_MS)
  try {
    if (purpose !== undefined) lane.say(hello(party, party.secrets, purpose, ours))
    const other = decodeHello(await lane.next())
    const secret = provedSecret(party.secrets, other, theirs)
    if (purpose === undefined) {
      lane.say(hello(party, secret === undefined ? [] : party.secrets, other.purpose, ours))
    }
    if (secret === undefined) return refused('secret', 'the nodes have no cluster secret in common')
    const wireVersion = commonVersion(party.versions, other)
    if (wireVersion === undefined) return refused('version', versionMismatch(party.versions, other))
    lane.trust()
    lane.say(encodeIntroduction(party.introduction, secret, ours))
    const introduction = decodeIntroduction(await lane.next(), party.secrets, theirs)
    if (introduction === undefined) return refused('secret', 'the introduction has an invalid MAC')
    return { met: true, partner: { introduction, purpose: other.purpose, wireVersion } }
  } catch (error) {
    return broken(errorMessage(error))
  } finally {
    clearTimeout(limit)
  }
}

/**
 * Exchanges decisions. The side that `decides` waits for the other's decision first, so both keep the same one of
 * two simultaneous connections.
 */
export async function agree(
  lane: Lane,
  decides: boolean,
  judge: () => Promise<Verdict>,
): Promise<Verdict> {
  const limit = setTimeout(() => lane.close('handshake timed out'), HANDSHAKE_MS)
  try {
    if (!decides) {
      const own = await judge()
      lane.say(encodeVerdict(own))
      if (own.answer !== 'accepted') return own
    }
    const other = decodeVerdict(await lane.next())
    if (other.answer !== 'accepted' || !decides) return other
    const own = await judge()
    lane.say(encodeVerdict(own))
    return own
  } catch (error) {
    return { answer: 'later', reason: errorMessage(error) }
  } finally {
    clearTimeout(limit)
  }
}

function hello(
  { versions }: Party,
  secrets: readonly string[],
  purpose: Purpose,
  binding: Binding,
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

const refused = (cause: RefusalCause, reason: string): Meeting => ({ met: false, cause, reason })
const broken = (reason: string): Meeting => ({ met: false, reason })

function errorMessage(error: unknown): string {

  return error instanceof Error ? error.message : String(error)
}
