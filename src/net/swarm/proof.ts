
import { createHmac, timingSafeEqual } from 'node:crypto'
import type { Bytes } from '../../base/bytes.ts'
import { pack, unpack } from '../../wire/pack.ts'
import { bytes, count, list, oneOf, type StructSchema, struct, text } from '../../base/schema.ts'

/** A `rendezvous` connection only identifies the node at an address. */
export type Purpose = 'raft' | 'bulk' | 'rendezvous'

/**
 * First message: the supported wire versions and one proof per secret. The responder sends proofs only after
 * verifying the initiator's.
 */
export interface Hello {
  readonly protocol: 'plasma link'
  readonly minVersion: number
  readonly maxVersion: number
  readonly purpose: Purpose
  readonly proofs: readonly Bytes[]
}

/** Second message: the sender's identity. Sent only after the peer's proof is verified. */
export interface Introduction {
  readonly cluster: string
  readonly name: string
  readonly publicKey: string
  readonly incarnation: string
  /** Random per process. Distinguishes a restarted peer from a reconnecting one. */
  readonly life: string
  readonly shards: number
  readonly clientUrl: string
  readonly host: string
  readonly port: number
  /** Public key of this node's bulk lane. */
  readonly bulkKey: string
  /** Signature of this process's dial key, made with `publicKey`. */
  readonly callKeySignature: Bytes
  /** On the bulk lane, the handshake hash of the raft lane it belongs to. */
  readonly ticket: string
  /** See `SwarmOptions.greeting`. */
  readonly greeting: Bytes
  /** Other nodes known to the sender, at most `MAX_KNOWN_PEERS`. */
  readonly peers: readonly KnownPeer[]
}

export interface KnownPeer {
  readonly publicKey: string
  readonly host: string
  readonly port: number
}

export const MAX_KNOWN_PEERS = 1024

/**
 * Third message: whether the sender accepts the link. `later` rejects this connection only; `identity` rejects the
 * node.
 */
export interface Verdict {
  readonly answer: 'accepted' | 'later' | 'identity'
  readonly reason: string
}

export type RefusalCause = 'secret' | 'version' | 'cluster' | 'identity'

const HASH = 32
const MAX_SECRETS = 8
const MAX_GREETING_BYTES = 1024 * 1024
const hexText = (length: number) => text(2 * length)

const hello: StructSchema<Hello> = struct<Hello>({
  protocol: oneOf('plasma link'),
  minVersion: count,
  maxVersion: count,
  purpose: oneOf('raft', 'bulk', 'rendezvous'),
  proofs: list(bytes(HASH), MAX_SECRETS),
})

const introduction: StructSchema<Introduction> = struct<Introduction>({
  cluster: text(256),
  name: text(256),
  publicKey: hexText(32),
  incarnation: hexText(16),
  life: hexText(16),
  shards: count,
  clientUrl: text(256),
  host: text(256),
  port: count,
  bulkKey: hexText(32),
  callKeySignature: bytes(64),
  ticket: hexText(64),
  greeting: bytes(MAX_GREETING_BYTES),
  peers: list(
    struct<KnownPeer>({ publicKey: hexText(32), host: text(256), port: count }),
    MAX_KNOWN_PEERS,
  ),
})

const signed = struct<{ introduction: Introduction; mac: Bytes }>({
  introduction,
  mac: bytes(HASH),
})

const verdict: StructSchema<Verdict> = struct<Verdict>({
  answer: oneOf('accepted', 'later', 'identity'),
  reason: text(1024),
})

/** The channel binding of a proof. */
export interface Binding {
  readonly handshakeHash: Bytes
  /** Whether the proof's sender opened the connection. */
  readonly byInitiator: boolean
}

export const encodeHello = (it: Hello): Bytes => pack(hello.encode(it))
export const decodeHello = (from: Bytes): Hello => hello.decode(unpack(from))
export const encodeVerdict = (it: Verdict): Bytes => pack(verdict.encode(it))
export const decodeVerdict = (from: Bytes): Verdict => verdict.decode(unpack(from))

/** Proves knowledge of a secret without revealing the sender's identity. */
export function proveSecret(secret: string, purpose: Purpose, binding: Binding): Bytes {
  return prove(secret, binding, 'secret', purpose)
}

/** Returns the first of `secrets` that the peer has proved, if any. */
export function provedSecret(
  secrets: readonly string[],
  theirs: Hello,
  binding: Binding,
): string | undefined {
  return secrets.find((secret) => {
    const expected = proveSecret(secret, theirs.purpose, binding)
    return theirs.proofs.some((proof) => same(proof, expected))
  })
}

export function encodeIntroduction(it: Introduction, secret: string, binding: Binding): Bytes {
  const mac = proveIntroduction(secret, it, binding)
  return pack(signed.encode({ introduction: it, mac }))
}

/** Returns undefined if the MAC matches none of `secrets`. */
export function decodeIntroduction(
  from: Bytes,
  secrets: readonly string[],
  binding: Binding,
): Introduction | undefined {
  const { introduction: it, mac } = signed.decode(unpack(from))
  const held = secrets.some((secret) => same(mac, proveIntroduction(secret, it, binding)))
  return held ? it : undefined
}

function proveIntroduction(secret: string, it: Introduction, binding: Binding): Bytes {
  return prove(secret, binding, 'introduction', pack(introduction.encode(it)))
}

function prove(secret: string, binding: Binding, what: string, about: string | Bytes): Bytes {
  const mac = createHmac('sha256', secret)
  mac.update(`plasma link ${what} ${binding.byInitiator ? 'initiator' : 'responder'}`)
  mac.update(binding.handshakeHash)
  return new Uint8Array(mac.update(about).digest())
}

const same = (a: Bytes, b: Bytes): boolean => a.length === b.length && timingSafeEqual(a, b)
