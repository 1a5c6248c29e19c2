/**
 * The layout of a node's audit chain in its local store.
 *
 *     u | l | seq (8)   a link of the hash chain
 *     u | s             the chain's head, written with every append
 *     u | r             the latest signed checkpoint
 *     u | b             the signed start of the chain, once old links have been deleted
 *     u | c             this node's countersignature of the chain of administrative changes
 *     u | p             the number of the last administrative change that was copied to this chain
 */

import { type Bytes, getUint64, putUint64 } from '../../../base/bytes.ts'
import { MalformedMessage } from '../../../base/schema.ts'
import type { Checkpoint, CheckpointKind } from '../../../core/access/hash-chain.ts'
import { CorruptRecord, formatKey, openRecord, sealRecord } from '../../../storage/record.ts'
import type { KeyRange, Row, StoreOp } from '../../../storage/store.ts'
import {
  type ChainState,
  type Countersignature,
  chainStateCodec,
  checkpointCodec,
  countersignatureCodec,
  lastCopiedCodec,
} from './schemas.ts'

const keyOf = (letter: string): Bytes => new TextEncoder().encode(`u${letter}`)
const LINKS = keyOf('l')

export const AUDIT_STATE_KEY: Bytes = keyOf('s')
export const COUNTERSIGNATURE_KEY: Bytes = keyOf('c')
export const LAST_COPIED_KEY: Bytes = keyOf('p')
const CHECKPOINT_KEYS: Readonly<Record<CheckpointKind, Bytes>> = {
  reached: keyOf('r'),
  begins: keyOf('b'),
}
export const checkpointKey = (kind: CheckpointKind): Bytes => CHECKPOINT_KEYS[kind]

export function linkKey(seq: number): Bytes {
  const key = new Uint8Array(LINKS.length + 8)
  key.set(LINKS)
  putUint64(key, LINKS.length, seq)
  return key
}

/** Both ends are inclusive. */
export const linkRange = (from: number, to: number): KeyRange => ({
  from: linkKey(from),
  to: linkKey(to + 1),
})

/** Every key with the prefix of the links, including those that a node never writes. */
export const ALL_LINKS: KeyRange = { from: LINKS, to: keyOf('m') }

/** Whether a key of `ALL_LINKS` has a number that a record can have. */
export function isLinkKey(key: Bytes): boolean {
  if (key.length !== LINKS.length + 8) return false
  const seq = new DataView(key.buffer, key.byteOffset).getBigUint64(LINKS.length)
  return seq > 0n && seq < Number.MAX_SAFE_INTEGER
}

export const linkOp = (seq: number, link: Bytes): StoreOp => put(linkKey(seq), link)
export const auditStateOp = (state: ChainState): StoreOp =>
  put(AUDIT_STATE_KEY, chainStateCodec.encode(state))
export const checkpointOp = (checkpoint: Checkpoint): StoreOp =>
  put(checkpointKey(checkpoint.kind), checkpointCodec.encode(checkpoint))

export const countersignatureOp = (countersignature: Countersignature): StoreOp =>
  put(COUNTERSIGNATURE_KEY, countersignatureCodec.encode(countersignature))
export const lastCopiedOp = (seq: number): StoreOp =>
  put(LAST_COPIED_KEY, lastCopiedCodec.encode({ seq }))

export interface StoredLink {
  readonly seq: number
  /** Undefined if the checksum failed. */
  readonly link: Bytes | undefined
}

export function readLinkRow([key, value]: Row): StoredLink {
  const seq = getUint64(key, LINKS.length)
  try {
    return { seq, link: openRecord(key, value) }
  } catch (error) {
    if (error instanceof CorruptRecord) return { seq, link: undefined }
    throw error
  }
}

/** This and the following readers throw `CorruptRecord`. */
export const readAuditState = (value: Bytes): ChainState =>
  read(AUDIT_STATE_KEY, value, chainStateCodec.decode)
export const readCheckpoint = (kind: CheckpointKind, value: Bytes): Checkpoint =>
  read(checkpointKey(kind), value, checkpointCodec.decode)
export const readCountersignature = (value: Bytes): Countersignature =>
  read(COUNTERSIGNATURE_KEY, value, countersignatureCodec.decode)
export const readLastCopied = (value: Bytes): number =>
  read(LAST_COPIED_KEY, value, lastCopiedCodec.decode).seq

function read<T>(key: Bytes, value: Bytes, decode: (payload: Bytes) => T): T {
  const payload = openRecord(key, value)
  try {
    return decode(payload)
  } catch (error) {
    if (!(error instanceof MalformedMessage)) throw error
    throw new CorruptRecord(`malformed record under ${formatKey(key)}: ${error.message}`)
  }
}

const put = (key: Bytes, payload: Bytes): StoreOp => ({
  type: 'put',
  key,
  value: sealRecord(key, payload),
})
