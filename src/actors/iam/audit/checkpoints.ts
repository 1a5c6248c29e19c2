/**
 * Signed words of how far the chain is: one in this node's store, the same in group `system`, where a majority keeps
 * it. So a tail that is cut off here shows there. It leaves once all that it speaks of is on disk: the group's member may be
 * on this very shard, and what it proposes goes out at once.
 */

import { must } from '../../../base/assert.ts'
import type { Signer } from '../../../base/ports/signer.ts'
import { type Checkpoint, signCheckpoint } from '../../../core/audit/checkpoint.ts'
import type { AskOutcome, Context } from '../../../runtime/actor.ts'
import { type Address, address } from '../../../runtime/address.ts'
import { checkpointOp } from '../../../storage/audit-rows.ts'
import { checkpointShape, nodeChainKey } from '../../../wire/audit-records.ts'
import { putOf, writeOf, writtenIs } from '../../chainfire/system/requests.ts'
import { SYSTEM } from '../../flaredb/options.ts'
import type { TreeOptions } from '../../options.ts'
import type { ChainWriter } from './chain-writer.ts'

const PUBLISH_TAG = 'publish'

export class Checkpoints {
  readonly #writer: ChainWriter
  readonly #signer: Signer
  readonly #timeoutMs: number
  readonly #members: readonly Address[]
  #good = 0
  /** The last record that was signed for, and that the group knows of. */
  #signed = 0
  #published = 0
  /** Signed, and not answered for. */
  #asked: Checkpoint | undefined

  constructor(writer: ChainWriter, signer: Signer, { node, founders, limits }: TreeOptions) {
    this.#writer = writer
    this.#signer = signer
    this.#timeoutMs = limits.requestTimeoutMs
    const members = founders.includes(node) ? [node] : founders
    this.#members = members.map((each) => address(each, 'raft-group', SYSTEM))
  }

  get signed(): number {
    return this.#signed
  }

  get published(): number {
    return this.#published
  }

  /** Signs if the chain grew, and tells the group unless it knows. One at a time: a later one says more. */
  make(context: Context): void {
    const { chain, head } = this.#writer
    const known = this.#published === head.seq && this.#signed === head.seq
    if (known || this.#asked !== undefined) return
    const { seq, hash } = head
    const unsigned = { kind: 'reached', chain, seq, hash, atMs: context.systemMs } as const
    const checkpoint = signCheckpoint(unsigned, this.#signer)
    context.write([checkpointOp(checkpoint)])
    this.#signed = seq
    this.#asked = checkpoint
    context.whenLanded(PUBLISH_TAG)
  }

  landed(context: Context): void {
    const checkpoint = must(this.#asked, 'one is signed')
    const put = putOf(nodeChainKey(checkpoint.chain), checkpointShape.encode(checkpoint))
    const to = this.#members[this.#good] as Address
    context.ask(to, writeOf([], [put]), { tag: PUBLISH_TAG, timeoutMs: this.#timeoutMs })
  }

  /** False: it was not taken. Then it is made anew the next time, and another member asked. */
  answered(outcome: AskOutcome, context: Context): boolean {
    const seq = this.#asked?.seq ?? 0
    this.#asked = undefined
    if (writtenIs(outcome) === 'written') {
      this.#published = seq
      return true
    }
    this.#good = (this.#good + 1) % this.#members.length
    context.meter.count('plasma_audit_checkpoints_unpublished_total')
    return false
  }
}
