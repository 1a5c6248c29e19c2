/**
 * The work that an actor's record leaves for later, one step per commit: moving overflow rows back into
 * the outbox, and deleting the rows of dropped collections, dead letters and history entries. The wake-up index offers an actor again after a failure.
 */

import type { KeyText } from '../../../base/bytes.ts'
import type { Batch, LoadedActor } from '../../../core/durable/batch.ts'
import { sweep } from '../../../core/durable/collections.ts'
import { lastReply } from '../../../core/durable/deferred.ts'
import { hasDroppedEntries, sweepHistory } from '../../../core/durable/history.ts'
import { overflowRow } from '../../../core/durable/keys.ts'
import { canRefill, enqueue, placeSends, refill } from '../../../core/durable/outbox.ts'
import { overflowRecord } from '../../../core/durable/record.ts'
import type { ActiveActor, Job } from './active-actor.ts'
import type { HostEnvironment } from './environment.ts'

/** Each loads up to a page of rows. */
const MAX_ACTORS = 16
/** Even with the longest keys, their deletion and their replies take less space than a handler may. */
const SWEEP_ROWS = 224

export class Chores {
  readonly #environment: HostEnvironment
  readonly #submit: (job: Job) => void
  readonly #actors = new Set<KeyText>()

  constructor(environment: HostEnvironment, submit: (job: Job) => void) {
    this.#environment = environment
    this.#submit = submit
  }

  /** Call it after each commit of an actor's record. */
  offer({ row, record }: LoadedActor): void {
    const actors = this.#actors
    const hasGarbage = record.sweepFrom !== undefined || hasDroppedEntries(record)
    if (!hasGarbage && !canRefill(record, this.#environment.limits)) return
    if (actors.has(row) || actors.size === MAX_ACTORS) return
    actors.add(row)
    this.#submit({
      actor: row,
      bytes: 0,
      run: (batch, actor) => this.#step(batch, actor),
      done: () => void actors.delete(row),
    })
  }

  #step(batch: Batch, actor: ActiveActor): void {
    const { limits } = this.#environment
    const { record, rows } = actor
    if (canRefill(record, limits)) {
      const row = overflowRow(actor.row, record.overflowFrom)
      const value = rows.get(row)
      // It is not loaded yet, or a newer host has moved it.
      if (value === undefined) return
      rows.set(row, undefined)
      batch.setRecord(
        actor,
        refill(actor.row, record, overflowRecord.decode(value), this.#environment),
      )
    } else if (hasDroppedEntries(record)) {
      batch.setRecord(actor, sweepHistory(record, SWEEP_ROWS, this.#environment))
    } else {
      const sweepFrom = sweep(actor.row, record, rows, Math.min(SWEEP_ROWS, limits.pageRows))
      if (rows.hasMissed) return
      const replies = [...rows.changes()].flatMap(([row, old]) =>
        old ? lastReply(actor.row, row, old) : [],
      )
      if (placeSends(record, replies, false, this.#environment) !== 'outbox') {
        rows.rollback()
        return
      }
      this.#environment.mark('durable.rows-swept')
      batch.setRecord(actor, enqueue({ ...record, sweepFrom }, replies, this.#environment))
    }
    rows.commit(batch.write)
  }
}
