/**
 * Reads on in the chain of administrative changes and signs how far it is whole. The word stays in this node's own store: who
 * can write to group `system`, where that chain lies, can neither change a word nor have one for another chain.
 *
 * Left to others: judging disks by these words (`storage/changes-check.ts`).
 */

import { type Bytes, equalBytes } from '../../../base/bytes.ts'
import type { Signer } from '../../../base/ports/signer.ts'
import { type Head, readLink } from '../../../core/audit/chain.ts'
import { signCheckpoint } from '../../../core/audit/checkpoint.ts'
import type { AskOutcome, Context } from '../../../runtime/actor.ts'
import { type Address, address } from '../../../runtime/address.ts'
import { CHANGES_WORD_KEY, changesWordOp, readChangesWord } from '../../../storage/audit-rows.ts'
import { sha256 } from '../../../wire/digest.ts'
import {
  ADMIN_BEGINNING,
  ADMIN_CHAIN,
  adminKey,
  HEAD_KEY,
  readHead,
} from '../../../wire/iam-ledger.ts'
import { rangeOf, viewIs, viewOf } from '../../chainfire/system/requests.ts'
import { SYSTEM } from '../../flaredb/options.ts'
import type { TreeOptions } from '../../options.ts'

export const CHANGES_TAG = 'changes'
/** A record may name a thousand keys. */
const PAGE = 100

export class Countersigner {
  readonly #signer: Signer
  readonly #timeoutMs: number
  /** Undefined: this node has no member of the group. */
  readonly #member: Address | undefined
  #head: Head
  #asked = false
  #isBroken = false

  constructor(signer: Signer, { node, founders, limits }: TreeOptions, context: Context) {
    this.#signer = signer
    this.#timeoutMs = limits.requestTimeoutMs
    this.#member = founders.includes(node) ? address(node, 'raft-group', SYSTEM) : undefined
    const stored = context.read(CHANGES_WORD_KEY)
    this.#head = stored === undefined ? ADMIN_BEGINNING : readChangesWord(stored).checkpoint
  }

  /** So many changes are signed for. */
  get signed(): number {
    return this.#head.seq
  }

  look(context: Context): void {
    if (this.#member === undefined || this.#asked) return
    this.#asked = true
    const next = rangeOf(adminKey(this.#head.seq + 1), ADMIN_CHAIN.to, PAGE)
    const view = viewOf(rangeOf(HEAD_KEY), next)
    context.ask(this.#member, view, { tag: CHANGES_TAG, timeoutMs: this.#timeoutMs })
  }

  /** From which change on they are not what was signed, or do not follow it; told once in a life. */
  answered(outcome: AskOutcome, context: Context): number | undefined {
    this.#asked = false
    const told = viewIs(outcome)
    if (told === undefined || this.#isBroken) return undefined
    const [[top] = [], links = []] = told
    const end = readHead(top?.value)
    const reached = this.#follow(links.map(({ value }) => value))
    const isPart = links.length === PAGE
    const isWhole =
      end !== undefined &&
      (top !== undefined || links.length === 0) &&
      reached.seq === this.#head.seq + links.length &&
      (isPart || (reached.seq === end.records && equalBytes(reached.hash, end.hash)))
    if (!isWhole) {
      this.#isBroken = true
      return Math.max(1, Math.min(reached.seq + 1, end?.records ?? Infinity))
    }
    if (top !== undefined && links.length > 0) this.#sign(reached, top.modRevision, context)
    if (isPart) this.look(context)
    return undefined
  }

  /** As far as each names the one before. */
  #follow(links: readonly Bytes[]): Head {
    let head = this.#head
    for (const stored of links) {
      const link = readLink(stored, sha256)
      if (link?.seq !== head.seq + 1 || !equalBytes(link.previous, head.hash)) return head
      head = { seq: link.seq, hash: link.hash.slice() }
    }
    return head
  }

  #sign({ seq, hash }: Head, revision: number, context: Context): void {
    const unsigned = { kind: 'reached', chain: 'admin', seq, hash, atMs: context.systemMs } as const
    const checkpoint = signCheckpoint(unsigned, this.#signer)
    context.write([changesWordOp({ checkpoint, revision })])
    this.#head = checkpoint
  }
}
