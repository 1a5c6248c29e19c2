/**
 * Clients' writes. Nothing is read: their stamp lies above all that is here. Answered when this store's disk has them;
 * what the other replicas need leaves with the end of the turn.
 */

import { type Bytes, EMPTY } from '../../../../base/bytes.ts'
import { isShown } from '../../../../core/eventual/rows.ts'
import { stampOf, versionOf } from '../../../../core/eventual/stamp.ts'
import type { EventualOp, EventualRow } from '../../../../core/eventual/types.ts'
import { expiryOf } from '../../../../core/region/expiry.ts'
import type { Context, Question } from '../../../../runtime/actor.ts'
import { readEventualRow } from '../../../../storage/eventual-rows.ts'
import { keyName } from '../../../../storage/key-name.ts'
import type { EventualWrite, EventualWritten } from '../../../../wire/messages/eventual.ts'
import { refuse } from '../refuse.ts'
import type { Gate } from './gate.ts'
import type { Shelf } from './shelf.ts'

interface Looking {
  readonly message: EventualWrite
  readonly question: Question
}

export interface WriteHooks {
  /** Replicas for which there was no more room. */
  written(behind: readonly number[], context: Context): void
  readonly counted: { taken: number }
}

const TAG = 'eventual:look:'

export class Writes {
  readonly #shelf: Shelf
  readonly #gate: Gate
  readonly #hooks: WriteHooks
  readonly #looking = new Map<string, Looking>()
  #number = 0

  constructor(shelf: Shelf, gate: Gate, hooks: WriteHooks) {
    this.#shelf = shelf
    this.#gate = gate
    this.#hooks = hooks
  }

  take(message: EventualWrite, question: Question, context: Context): void {
    const refusal = this.#gate.writing(message, context)
    if (refusal !== undefined) refuse(question, refusal, context)
    else if (message.look) this.#look(message, question, context)
    else this.#write(message, question, [], context)
  }

  ownsTag(tag: string): boolean {
    return tag.startsWith(TAG)
  }

  /** What is here of the keys to be written. */
  found(tag: string, values: readonly (Bytes | undefined)[], context: Context): void {
    const looking = this.#looking.get(tag)
    if (looking === undefined) return
    this.#looking.delete(tag)
    const { message, question } = looking
    const refusal = this.#gate.open(message.epoch, context)
    if (refusal !== undefined) {
      refuse(question, refusal, context)
      return
    }
    const existed = message.ops.map(({ key }, at) => {
      const value = values[at]
      return value !== undefined && this.#shows([this.#shelf.keys.row(key), value], context)
    })
    this.#write(message, question, existed, context)
  }

  #shows(row: readonly [Bytes, Bytes], { wallMs }: Context): boolean {
    return isShown(readEventualRow(row), wallMs)
  }

  #look(message: EventualWrite, question: Question, context: Context): void {
    this.#number += 1
    const tag = `${TAG}${this.#number}`
    this.#looking.set(tag, { message, question })
    context.fetch(
      message.ops.map(({ key }) => this.#shelf.keys.row(key)),
      tag,
    )
  }

  #write(
    { ops, after }: EventualWrite,
    question: Question,
    existed: readonly boolean[],
    context: Context,
  ): void {
    this.#hooks.counted.taken += 1
    const { clock } = this.#shelf
    if (after !== undefined) clock.show(stampOf(after))
    const stamp = clock.next(context.wallMs)
    const rows = lastOfEach(ops).map((op): EventualRow => rowOf(op, stamp))
    this.#hooks.written(this.#shelf.write(rows, context), context)
    const written: EventualWritten = {
      kind: 'eventual.written',
      version: versionOf(stamp),
      existed,
    }
    context.answer(question, written)
  }
}

function rowOf(op: EventualOp, stamp: EventualRow['stamp']): EventualRow {
  const { key, action, value } = op
  if (action === 'delete') return { key, stamp, kind: 'tombstone', expiryMs: 0, value: EMPTY }
  return { key, stamp, kind: 'put', expiryMs: expiryOf(op, stamp.ms), value }
}

/** One stamp can be of only one row of a key. */
function lastOfEach(ops: readonly EventualOp[]): readonly EventualOp[] {
  if (ops.length === 1) return ops
  const last = new Map(ops.map((op) => [keyName(op.key), op]))
  return last.size === ops.length ? ops : [...last.values()]
}
