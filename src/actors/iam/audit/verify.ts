/**
 * Offline verification of audit chains from stored rows: a node's own chain, and the chain of
 * administrative changes.
 */

import { type Bytes, equalBytes } from '../../../base/bytes.ts'
import { sha256, verifySignature } from '../../../base/crypto.ts'
import { plural } from '../../../base/plural.ts'
import {
  type ChainHead,
  type Checkpoint,
  type CheckpointKind,
  genesisOf,
  hasValidSignature,
} from '../../../core/access/hash-chain.ts'
import {
  type ChainReport,
  ChainVerifier,
  type Claim,
  type Finding,
} from '../../../core/iam/audit/verify.ts'
import { CorruptRecord } from '../../../storage/record.ts'
import type { Row } from '../../../storage/store.ts'
import type { LatestValues } from '../../chainfire/rows.ts'
import {
  ADMIN_CHAIN,
  ADMIN_GENESIS,
  ADMIN_START_KEY,
  HEAD_KEY,
  tryDecodeHead,
  tryDecodeStart,
} from '../../chainfire/system/records.ts'
import {
  AUDIT_STATE_KEY,
  checkpointKey,
  isLinkKey,
  readAuditState,
  readCheckpoint,
  readLinkRow,
} from './rows.ts'
import type { Countersignature } from './schemas.ts'

export interface ChainOwner {
  /** `<node>/<incarnation>`. */
  readonly chain: string
  readonly publicKey: Bytes
}

export class NodeChainVerifier {
  readonly #owner: ChainOwner
  readonly #verifier: ChainVerifier
  readonly #findings: Finding[] = []
  #strayRows = 0

  /**
   * `read` reads the node's store. `published` are this chain's checkpoints in the system group.
   */
  constructor(
    owner: ChainOwner,
    read: (key: Bytes) => Bytes | undefined,
    published: readonly Checkpoint[],
  ) {
    this.#owner = owner
    const loadCheckpoint = (kind: CheckpointKind): Checkpoint | undefined => {
      const value = read(checkpointKey(kind))
      return (
        value && this.#tryRead(`its signed checkpoint (${kind})`, () => readCheckpoint(kind, value))
      )
    }
    const startCheckpoint = loadCheckpoint('begins')
    const verifiedStart =
      startCheckpoint !== undefined && this.#checkSignature(startCheckpoint, 'begins')
        ? startCheckpoint
        : undefined
    const claims: Claim[] = []
    const headCheckpoint = loadCheckpoint('reached')
    if (headCheckpoint !== undefined && this.#checkSignature(headCheckpoint, 'reached')) {
      claims.push({ ...headCheckpoint, source: 'the local checkpoint' })
    }
    for (const checkpoint of published) {
      if (this.#checkSignature(checkpoint, 'reached')) {
        claims.push({ ...checkpoint, source: 'the checkpoint in the system group' })
      }
    }
    const state = read(AUDIT_STATE_KEY)
    const storedHead = state && this.#tryRead('its stored head', () => readAuditState(state))
    if (storedHead !== undefined) claims.push({ ...storedHead, source: 'the stored head' })
    const first: ChainHead = verifiedStart ?? genesisOf(owner.chain, sha256)
    this.#verifier = new ChainVerifier(first, claims, sha256)
  }

  /** Adds rows of `ALL_LINKS`, in ascending order. */
  add(rows: readonly Row[]): void {
    for (const row of rows) {
      if (isLinkKey(row[0])) {
        const { seq, link } = readLinkRow(row)
        this.#verifier.add(seq, link)
      } else this.#strayRows++
    }
  }

  finish(): ChainReport {
    if (this.#strayRows > 0) {
      const rows = plural(this.#strayRows, 'row')
      this.#reportForged(0, `the chain has ${rows} under a number that no record can have`)
    }
    const report = this.#verifier.finish()
    const findings = [...this.#findings, ...report.findings]
    return { ...report, findings, found: report.found + this.#findings.length }
  }

  #checkSignature(checkpoint: Checkpoint, kind: CheckpointKind): boolean {
    const { chain, publicKey } = this.#owner
    const isValid =
      checkpoint.kind === kind &&
      checkpoint.chain === chain &&
      equalBytes(checkpoint.publicKey, publicKey) &&
      hasValidSignature(checkpoint, verifySignature)
    if (!isValid)
      this.#reportForged(checkpoint.seq, 'one of its checkpoints was not signed by this node')
    return isValid
  }

  #tryRead<T>(subject: string, read: () => T): T | undefined {
    try {
      return read()
    } catch (error) {
      if (!(error instanceof CorruptRecord)) throw error
      this.#reportForged(0, `${subject} is damaged`)
      return undefined
    }
  }

  #reportForged(seq: number, message: string): void {
    this.#findings.push({ fault: 'forged', seq, to: seq, says: message })
  }
}

/** A node's countersignature, as read from `COUNTERSIGNATURE_KEY`. */
export interface Witness {
  readonly node: string
  readonly publicKey: Bytes
  /** Undefined if the record is corrupt. */
  readonly countersignature: Countersignature | undefined
}

/** The prefixes of the keys that `verifyAdminChain` needs. */
export const ADMIN_PREFIXES = [ADMIN_CHAIN.from, ADMIN_START_KEY, HEAD_KEY]

/**
 * Verifies one disk's copy of the chain of administrative changes against its head and all
 * countersignatures. A lagging disk is not a fault. `rows` are the system group's.
 */
export function verifyAdminChain(rows: LatestValues, witnesses: readonly Witness[]): ChainReport {
  const head = tryDecodeHead(rows.values.get(HEAD_KEY))
  const seq = head?.records ?? 0
  const claims: Claim[] = []
  const forged: Finding[] = []
  // A change and the head are written in one transaction, so they must agree.
  if (head !== undefined) claims.push({ seq, hash: head.hash, source: 'the stored head' })
  else forged.push({ fault: 'forged', seq: 0, to: 0, says: 'the stored head is damaged' })
  const start = tryDecodeStart(rows.values.get(ADMIN_START_KEY), head)
  if (start === undefined)
    forged.push({ fault: 'forged', seq: 0, to: 0, says: 'the stored start is damaged' })
  for (const { node, publicKey, countersignature } of witnesses) {
    if (countersignature === undefined || !isSignedBy(publicKey, countersignature)) {
      const message = `the countersignature of ${node} is damaged or was not signed by that node`
      forged.push({ fault: 'forged', seq: 0, to: 0, says: message })
    } else if (
      countersignature.revision <= rows.revision ||
      countersignature.checkpoint.seq <= seq
    ) {
      claims.push({ ...countersignature.checkpoint, source: `a checkpoint by ${node}` })
    }
  }
  const verifier = new ChainVerifier(start ?? ADMIN_GENESIS, claims, sha256)
  const links = [...rows.values]
    .filter(([key]) => key.startsWith(ADMIN_CHAIN.from))
    .sort(([a], [b]) => (a < b ? -1 : 1))
  for (const [key, link] of links) verifier.add(Number(key.slice(ADMIN_CHAIN.from.length)), link)
  const report = verifier.finish()
  const findings = [...forged, ...report.findings]
  return { ...report, findings, found: report.found + forged.length }
}

const isSignedBy = (publicKey: Bytes, { checkpoint }: Countersignature): boolean =>
  checkpoint.kind === 'reached' &&
  checkpoint.chain === 'admin' &&
  hasValidSignature({ ...checkpoint, publicKey }, verifySignature)
