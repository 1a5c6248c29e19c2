/**
 * The audit chain of a node in its own store.
 *
 *     u | l | number (8)   a link of the chain: core/audit/chain.ts
 *     u | s                how far it goes, written with each link
 *     u | r, u | b         the last signed checkpoint; a signed word of where it begins, once old links were removed
 *     u | c                how far the chain of administrative changes was, signed; it lies in group `system`
 */

import { type Bytes, getUint64, putUint64 } from '../../../base/bytes.ts'
import { MalformedMessage } from '../../../base/schema.ts'
import type { Checkpoint, CheckpointKind } from '../../../core/iam/audit/checkpoint.ts'
import { CorruptRecord, formatKey, openRecord, sealRecord } from '../../../storage/record.ts'
import type { KeyRange, Row, StoreOp } from '../../../storage/store.ts'
import {
  type ChainState,
  type ChangesWord,
  chainStateShape,
  changesWordShape,
  checkpointShape,
} from './schemas.ts'

const keyOf = (letter: string): Bytes => new TextEncoder().encode(`u${letter}`)
const LINKS = keyOf('l')

export const AUDIT_STATE_KEY: Bytes = keyOf('s')
export const CHANGES_WORD_KEY: Bytes = keyOf('c')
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

/** From one number up to another, both inclusive. */
export const linkRange = (from: number, to: number): KeyRange => ({
  from: linkKey(from),
  to: linkKey(to + 1),
})

export const linkOp = (seq: number, link: Bytes): StoreOp => put(linkKey(seq), link)
export const auditStateOp = (state: ChainState): StoreOp =>
  put(AUDIT_STATE_KEY, chainStateShape.encode(state))
export const checkpointOp = (checkpoint: Checkpoint): StoreOp =>
  put(checkpointKey(checkpoint.kind), checkpointShape.encode(checkpoint))

export const changesWordOp = (word: ChangesWord): StoreOp =>
  put(CHANGES_WORD_KEY, changesWordShape.encode(word))

export interface StoredLink {
  readonly seq: number
  /** Undefined: its checksum says that it is not what was written. */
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

/** Throw `CorruptRecord`. */
export const readAuditState = (value: Bytes): ChainState =>
  read(AUDIT_STATE_KEY, value, chainStateShape.decode)
export const readCheckpoint = (kind: CheckpointKind, value: Bytes): Checkpoint =>
  read(checkpointKey(kind), value, checkpointShape.decode)
export const readChangesWord = (value: Bytes): ChangesWord =>
  read(CHANGES_WORD_KEY, value, changesWordShape.decode)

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
