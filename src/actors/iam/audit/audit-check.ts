/**
 * Judges the audit chain of a node by its rows, whoever reads them: a command on a stopped node's disk, a test, the
 * simulator. What the disk itself notes of the chain's end counts, and every signed word of it, there or elsewhere.
 */

import type { Bytes } from '../../../base/bytes.ts'
import { equalBytes } from '../../../base/bytes.ts'
import { sha256, verifySignature } from '../../../base/crypto.ts'
import { beginningOf, type Head } from '../../../core/iam/audit/chain.ts'
import {
  type Checkpoint,
  type CheckpointKind,
  holdsSignature,
} from '../../../core/iam/audit/checkpoint.ts'
import {
  type ChainVerdict,
  ChainVerifier,
  type Claim,
  type Finding,
} from '../../../core/iam/audit/verify.ts'
import { CorruptRecord } from '../../../storage/record.ts'
import type { Row } from '../../../storage/store.ts'
import {
  AUDIT_STATE_KEY,
  checkpointKey,
  readAuditState,
  readCheckpoint,
  readLinkRow,
} from './rows.ts'

export interface ChainOwner {
  /** `<node>/<incarnation>`. */
  readonly chain: string
  readonly publicKey: Bytes
}

export class AuditCheck {
  readonly #owner: ChainOwner
  readonly #verifier: ChainVerifier
  readonly #findings: Finding[] = []

  /** `read` reads one row of the node's store; `elsewhere`: what group `system` keeps of this chain. */
  constructor(
    owner: ChainOwner,
    read: (key: Bytes) => Bytes | undefined,
    elsewhere: readonly Checkpoint[],
  ) {
    this.#owner = owner
    const signed = (kind: CheckpointKind): Checkpoint | undefined => {
      const value = read(checkpointKey(kind))
      return value && this.#whole(`its signed word (${kind})`, () => readCheckpoint(kind, value))
    }
    const begins = signed('begins')
    const begin = begins !== undefined && this.#holds(begins, 'begins') ? begins : undefined
    const claims: Claim[] = []
    const reached = signed('reached')
    if (reached !== undefined && this.#holds(reached, 'reached')) {
      claims.push({ ...reached, by: 'a checkpoint beside it' })
    }
    for (const checkpoint of elsewhere) {
      if (this.#holds(checkpoint, 'reached')) {
        claims.push({ ...checkpoint, by: 'the checkpoint in group system' })
      }
    }
    const state = read(AUDIT_STATE_KEY)
    const end = state && this.#whole('its note of how far it goes', () => readAuditState(state))
    if (end !== undefined) claims.push({ ...end, by: 'the node itself' })
    const first: Head = begin ?? beginningOf(owner.chain, sha256)
    this.#verifier = new ChainVerifier(first, claims, sha256)
  }

  /** Rows of `linkRange`, in order. */
  take(rows: readonly Row[]): void {
    for (const row of rows) {
      const { seq, link } = readLinkRow(row)
      this.#verifier.take(seq, link)
    }
  }

  close(): ChainVerdict {
    const verdict = this.#verifier.close()
    const findings = [...this.#findings, ...verdict.findings]
    return { ...verdict, findings, found: verdict.found + this.#findings.length }
  }

  #holds(checkpoint: Checkpoint, kind: CheckpointKind): boolean {
    const { chain, publicKey } = this.#owner
    const right =
      checkpoint.kind === kind &&
      checkpoint.chain === chain &&
      equalBytes(checkpoint.publicKey, publicKey) &&
      holdsSignature(checkpoint, verifySignature)
    if (!right) this.#forged(checkpoint.seq, `a checkpoint of it was not signed by this node`)
    return right
  }

  #whole<T>(what: string, read: () => T): T | undefined {
    try {
      return read()
    } catch (error) {
      if (!(error instanceof CorruptRecord)) throw error
      this.#forged(0, `${what} is damaged`)
      return undefined
    }
  }

  #forged(seq: number, says: string): void {
    this.#findings.push({ fault: 'forged', seq, to: seq, says })
  }
}
