/**
 * Removes the oldest records once there are too many bytes of them. A signed word of where the chain begins since
 * then lands with the removal: without it, what is missing at the beginning is missing.
 */

import type { Signer } from '../../../base/ports/signer.ts'
import { headOf } from '../../../core/audit/chain.ts'
import { signCheckpoint } from '../../../core/audit/checkpoint.ts'
import type { Context } from '../../../runtime/actor.ts'
import {
  checkpointKey,
  checkpointOp,
  linkRange,
  readCheckpoint,
  readLinkRow,
} from '../../../storage/audit-rows.ts'
import type { Row, StoreOp } from '../../../storage/store.ts'
import type { ChainWriter } from './chain-writer.ts'

export const TRIM_TAG = 'trim'
const PAGE = { rows: 1000, bytes: 512 * 1024 }

export class Retention {
  readonly #writer: ChainWriter
  readonly #signer: Signer
  readonly #keepBytes: number
  /** The first record that is still there. */
  #first: number
  #trimming = false

  constructor(writer: ChainWriter, signer: Signer, keepBytes: number, context: Context) {
    this.#writer = writer
    this.#signer = signer
    this.#keepBytes = keepBytes
    const begins = context.read(checkpointKey('begins'))
    this.#first = begins === undefined ? 1 : readCheckpoint('begins', begins).seq + 1
  }

  get first(): number {
    return this.#first
  }

  look(context: Context): void {
    const full = this.#keepBytes > 0 && this.#writer.bytes > this.#keepBytes
    if (!full || this.#trimming) return
    this.#trimming = true
    context.scan(linkRange(this.#first, this.#writer.head.seq - 1), PAGE, TRIM_TAG)
  }

  scanned(rows: readonly Row[], context: Context): void {
    this.#trimming = false
    const removed = this.#oldest(rows)
    const last = removed.at(-1)
    const link = last && readLinkRow(last).link
    if (link === undefined) return
    const { chain } = this.#writer
    const begin = { kind: 'begins', chain, ...headOf(link), atMs: context.systemMs } as const
    const deletes = removed.map(([key]): StoreOp => ({ type: 'delete', key }))
    context.writeLazily([checkpointOp(signCheckpoint(begin, this.#signer)), ...deletes])
    context.compact(linkRange(this.#first, begin.seq))
    this.#writer.removed(removed.reduce((sum, [, value]) => sum + value.length, 0))
    this.#first = begin.seq + 1
    context.meter.count('plasma_audit_removed_total', removed.length)
    this.look(context)
  }

  /** As many as are too many, up to one that can be read: the next follows it. */
  #oldest(rows: readonly Row[]): readonly Row[] {
    let excess = this.#writer.bytes - this.#keepBytes
    let count = 0
    for (; count < rows.length && excess > 0; count++) excess -= (rows[count] as Row)[1].length
    while (count > 0 && readLinkRow(rows[count - 1] as Row).link === undefined) count--
    return rows.slice(0, count)
  }
}
