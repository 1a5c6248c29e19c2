/**
 * Judges the chain of administrative changes as one disk has it: by its own head, and by the signed words of all nodes. A disk
 * may be behind, and is not at fault for it; but what is older than its newest row it must have.
 */

import type { Bytes } from '../../../base/bytes.ts'
import { sha256, verifySignature } from '../../../base/crypto.ts'
import { holdsSignature } from '../../../core/iam/audit/checkpoint.ts'
import {
  type ChainVerdict,
  ChainVerifier,
  type Claim,
  type Finding,
} from '../../../core/iam/audit/verify.ts'
import type { NewestRows } from '../../chainfire/rows/newest-rows.ts'
import { ADMIN_BEGINNING, ADMIN_CHAIN, HEAD_KEY, readHead } from '../rows.ts'
import type { ChangesWord } from './schemas.ts'

/** What the store of a node has under `CHANGES_WORD_KEY`. */
export interface Witnessed {
  readonly node: string
  readonly publicKey: Bytes
  /** Undefined: it is damaged. */
  readonly word: ChangesWord | undefined
}

/** `rows`: of group `system`, those of `ADMIN_CHAIN` and `HEAD_KEY` among them. */
export function checkChanges(rows: NewestRows, witnesses: readonly Witnessed[]): ChainVerdict {
  const head = readHead(rows.found.get(HEAD_KEY))
  const seq = head?.records ?? 0
  const claims: Claim[] = []
  const forged: Finding[] = []
  // Each change moves the head in the same transaction: a disk that has one has the other.
  if (head !== undefined) claims.push({ seq, hash: head.hash, by: 'the head of all changes' })
  else forged.push({ fault: 'forged', seq: 0, to: 0, says: 'the head of all changes is damaged' })
  for (const { node, publicKey, word } of witnesses) {
    if (word === undefined || !isBy(publicKey, word)) {
      const says = `what ${node} signed of this chain is damaged, or not signed by it`
      forged.push({ fault: 'forged', seq: 0, to: 0, says })
    } else if (word.revision <= rows.revision || word.checkpoint.seq <= seq) {
      claims.push({ ...word.checkpoint, by: `a checkpoint by ${node}` })
    }
  }
  const verifier = new ChainVerifier(ADMIN_BEGINNING, claims, sha256)
  const links = [...rows.found]
    .filter(([key]) => key.startsWith(ADMIN_CHAIN.from))
    .sort(([a], [b]) => (a < b ? -1 : 1))
  for (const [key, link] of links) verifier.take(Number(key.slice(ADMIN_CHAIN.from.length)), link)
  const verdict = verifier.close()
  const findings = [...forged, ...verdict.findings]
  return { ...verdict, findings, found: verdict.found + forged.length }
}

const isBy = (publicKey: Bytes, { checkpoint }: ChangesWord): boolean =>
  checkpoint.kind === 'reached' &&
  checkpoint.chain === 'admin' &&
  holdsSignature({ ...checkpoint, publicKey }, verifySignature)
