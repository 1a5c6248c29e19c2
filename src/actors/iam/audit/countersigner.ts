/**
 * Verifies the chain of administrative changes in the system group and signs its intact prefix. The
 * signature stays in this node's store, out of reach of an attacker who can write to the group.
 * `verify.ts` checks disks against it offline.
 */

import { type Bytes, equalBytes } from '../../../base/bytes.ts'
import { sha256 } from '../../../base/crypto.ts'
import type { Signer } from '../../../base/ports.ts'
import { type ChainHead, readLink, signCheckpoint } from '../../../core/iam/audit/chain.ts'
import type { Context } from '../../../runtime/index.ts'
import { SYSTEM } from '../../chainfire/system/group.ts'
import {
  rangeOf,
  type SystemClient,
  type SystemRow,
  systemClient,
} from '../../chainfire/system/requests.ts'
import type { NodeActorOptions } from '../../options.ts'
import { ADMIN_CHAIN, ADMIN_GENESIS, adminKey, HEAD_KEY, tryDecodeHead } from '../rows.ts'
import { COUNTERSIGNATURE_KEY, countersignatureOp, readCountersignature } from './rows.ts'

/** Small, because one record may list a thousand keys. */
const PAGE_RECORDS = 100

export class Countersigner {
  readonly #context: Context
  readonly #signer: Signer
  readonly #onTampered: (seq: number) => void
  /** Undefined if this node is not a member of the system group. */
  readonly #system: SystemClient | undefined
  #signed: ChainHead
  #reading = false
  #tampered = false

  /** `onTampered` receives the first change that fails verification, at most once per generation. */
  constructor(
    context: Context,
    signer: Signer,
    { groups, limits }: NodeActorOptions,
    onTampered: (seq: number) => void,
  ) {
    this.#context = context
    this.#signer = signer
    this.#onTampered = onTampered
    this.#system = groups.includes(SYSTEM)
      ? systemClient(context, limits.requestTimeoutMs)
      : undefined
    const stored = context.read(COUNTERSIGNATURE_KEY)
    this.#signed = stored === undefined ? ADMIN_GENESIS : readCountersignature(stored).checkpoint
  }

  get signedSeq(): number {
    return this.#signed.seq
  }

  /** Reads, verifies and signs the changes after the last signed one. */
  poll(): void {
    if (this.#system === undefined || this.#reading) return
    this.#reading = true
    const unsigned = rangeOf(adminKey(this.#signed.seq + 1), ADMIN_CHAIN.to, PAGE_RECORDS)
    this.#system.read([rangeOf(HEAD_KEY), unsigned], (ranges, hasMore) => {
      this.#reading = false
      if (ranges === undefined || this.#tampered) return
      const [[headRow] = [], links = []] = ranges
      this.#verify(headRow, links, hasMore)
    })
  }

  #verify(headRow: SystemRow | undefined, links: readonly SystemRow[], hasMore: boolean): void {
    const head = tryDecodeHead(headRow?.value)
    const verified = followLinks(
      this.#signed,
      links.map(({ value }) => value),
    )
    const isIntact =
      head !== undefined &&
      (headRow !== undefined || links.length === 0) &&
      verified.seq === this.#signed.seq + links.length &&
      (hasMore || (verified.seq === head.records && equalBytes(verified.hash, head.hash)))
    if (!isIntact) {
      this.#tampered = true
      this.#onTampered(Math.max(1, Math.min(verified.seq + 1, head?.records ?? Infinity)))
      return
    }
    if (headRow !== undefined && links.length > 0) this.#sign(verified, headRow.modRevision)
    if (hasMore) this.poll()
  }

  #sign({ seq, hash }: ChainHead, revision: number): void {
    const atMs = this.#context.systemMs
    const checkpoint = signCheckpoint(
      { kind: 'reached', chain: 'admin', seq, hash, atMs },
      this.#signer,
    )
    this.#context.write([countersignatureOp({ checkpoint, revision })])
    this.#signed = checkpoint
  }
}

/** Returns the last link that continues the chain from `start` without a break. */
function followLinks(start: ChainHead, links: readonly Bytes[]): ChainHead {
  let head = start
  for (const stored of links) {
    const link = readLink(stored, sha256)
    if (link?.seq !== head.seq + 1 || !equalBytes(link.previous, head.hash)) break
    head = { seq: link.seq, hash: link.hash.slice() }
  }
  return head
}
