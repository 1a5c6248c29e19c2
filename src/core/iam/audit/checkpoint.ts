/**
 * A signed word of how far a chain was: kept beside the chain, and elsewhere. Who has all of a disk can write a
 * chain anew from any record on, but not what others keep of it.
 */

import type { Bytes } from '../../../base/bytes.ts'
import type { VerifySignature, Signer } from '../../../base/ports/signer.ts'
import { keyBytes } from '../../chainfire/mvcc/key-text.ts'
import type { Head } from './chain.ts'

/** `reached`: the chain went so far. `begins`: what lies up to there was removed for its age. */
export type CheckpointKind = 'reached' | 'begins'

export interface Checkpoint extends Head {
  readonly kind: CheckpointKind
  readonly chain: string
  readonly atMs: number
  readonly publicKey: Bytes
  readonly signature: Bytes
}

export function signCheckpoint(
  unsigned: Omit<Checkpoint, 'publicKey' | 'signature'>,
  { publicKey, sign }: Signer,
): Checkpoint {
  return { ...unsigned, publicKey, signature: sign(statement(unsigned)) }
}

export const holdsSignature = (checkpoint: Checkpoint, isSigned: VerifySignature): boolean =>
  isSigned(checkpoint.publicKey, statement(checkpoint), checkpoint.signature)

/** Text, so that any tool can check it. */
function statement(of: Omit<Checkpoint, 'publicKey' | 'signature'>): Bytes {
  const { kind, chain, seq, hash, atMs } = of
  const hex = Array.from(hash, (byte) => byte.toString(16).padStart(2, '0')).join('')
  const lines = ['plasma audit checkpoint', kind, chain, seq, hex, atMs]
  return keyBytes(`${lines.join('\n')}\n`)
}
