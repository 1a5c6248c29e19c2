/**
 * Moves messages from overflow rows back into their actor's outbox, one row per commit. It may give up
 * at any time: the wake-up index offers the actor again.
 */

import type { KeyText } from '../../base/bytes.ts'
import { overflowRow } from '../../core/durable/keys.ts'
import { canRefill, refill } from '../../core/durable/outbox.ts'
import { type ActorRecord, overflowRecord } from '../../core/durable/record.ts'
import type { HostEnvironment } from './environment.ts'
import type { Job } from './executor.ts'
import type { RegionClient } from './region-client.ts'

/** Each holds a row of up to `MAX_SEND_BYTES`. */
const MAX_ACTORS = 16

export class OverflowReader {
  readonly #region: RegionClient
  readonly #environment: HostEnvironment
  readonly #submit: (job: Job) => void
  readonly #actors = new Set<KeyText>()

  constructor(region: RegionClient, environment: HostEnvironment, submit: (job: Job) => void) {
    this.#region = region
    this.#environment = environment
    this.#submit = submit
  }

  /** Call it after each commit of an actor's record. */
  offer(actor: KeyText, record: ActorRecord): void {
    const environment = this.#environment
    const actors = this.#actors
    if (!canRefill(record, environment.limits)) return
    if (actors.has(actor) || actors.size === MAX_ACTORS) return
    const row = overflowRow(actor, record.overflowFrom)
    actors.add(actor)
    this.#region.get([row], (result) => {
      // The row is missing if a newer host has moved it.
      const found = result.ok ? result.value.get(row) : undefined
      if (found === undefined) {
        actors.delete(actor)
        return
      }
      const sends = overflowRecord.decode(found.value)
      this.#submit({
        actor,
        bytes: 0,
        run(batch) {
          // The record is newer only on a stale host, whose commit would fail.
          const current = batch.record(actor)
          if (current.overflowFrom !== record.overflowFrom) return
          batch.setRecord(actor, refill(current, sends, environment.nowMs))
          batch.write(row, undefined)
        },
        done: () => void actors.delete(actor),
      })
    })
  }
}
