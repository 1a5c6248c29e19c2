/** The end of this node's chain: every record that is noted becomes its next link. */

import { assert } from '../../../base/assert.ts'
import type { Bytes } from '../../../base/bytes.ts'
import { beginningOf, type Head, headOf, nextLink } from '../../../core/audit/chain.ts'
import type { AuditRecord } from '../../../core/audit/record.ts'
import type { Context } from '../../../runtime/actor.ts'
import {
  AUDIT_STATE_KEY,
  auditStateOp,
  linkOp,
  readAuditState,
} from '../../../storage/audit-rows.ts'
import type { StoreOp } from '../../../storage/store.ts'
import { bodyFor, type ChainState } from '../../../wire/audit-records.ts'
import { sha256 } from '../../../wire/digest.ts'

export class ChainWriter {
  #state: ChainState

  /** As the disk has it, or a new one of this name. */
  constructor(chain: string, context: Context) {
    const stored = context.read(AUDIT_STATE_KEY)
    this.#state =
      stored === undefined
        ? { chain, ...beginningOf(chain, sha256), bytes: 0 }
        : readAuditState(stored)
  }

  get chain(): string {
    return this.#state.chain
  }

  get head(): Head {
    return this.#state
  }

  get bytes(): number {
    return this.#state.bytes
  }

  /** On disk with this turn's batch. */
  append(records: readonly AuditRecord[], context: Context): void {
    assert(records.length > 0, 'something to append')
    const ops: StoreOp[] = []
    let { bytes, ...head }: { bytes: number } & Head = this.#state
    for (const record of records) {
      const link: Bytes = nextLink(head, bodyFor(record), sha256)
      head = headOf(link)
      bytes += link.length
      ops.push(linkOp(head.seq, link))
    }
    this.#state = { chain: this.chain, ...head, bytes }
    ops.push(auditStateOp(this.#state))
    context.write(ops)
  }

  /** Old links are gone. The next record notes it. */
  removed(bytes: number): void {
    this.#state = { ...this.#state, bytes: Math.max(0, this.#state.bytes - bytes) }
  }
}
