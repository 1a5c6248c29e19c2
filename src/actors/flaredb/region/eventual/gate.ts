/** Whether a client's question is for this replica, and can be answered now. */

import { ahead } from '../../../../core/eventual/clock.ts'
import { OPS_MAX } from '../../../../core/eventual/limits.ts'
import { stampOf } from '../../../../core/eventual/stamp.ts'
import { holdsKey } from '../../../../core/region/descriptor.ts'
import { WRITE_BYTES_MAX } from '../../../../core/region/limits.ts'
import type { RegionEpoch, RegionRefusal } from '../../../../core/region/types.ts'
import type { Context } from '../../../../runtime/actor.ts'
import type { EventualWrite } from '../../../../wire/messages/eventual.ts'
import { DateVerification } from '../../clock/verification.ts'
import type { Admission } from '../admission.ts'
import { refusedByMode } from '../mode.ts'
import { epochRefusal, staleEpoch } from '../refuse.ts'
import type { Replica } from '../replica.ts'
import type { Shelf } from './shelf.ts'

export class Gate {
  readonly #replica: Replica
  readonly #shelf: Shelf
  readonly #admission: Admission
  readonly #verification = new DateVerification()

  constructor(replica: Replica, shelf: Shelf, admission: Admission) {
    this.#replica = replica
    this.#shelf = shelf
    this.#admission = admission
  }

  /** Undefined: it may be read here. */
  reading(epoch: RegionEpoch, context: Context): RegionRefusal | undefined {
    const { open, state } = this.#replica
    if (!open || !this.#shelf.synced) return { reason: 'not-ready' }
    // Stamps and expiry depend on the date.
    if (this.#verification.isPending(context)) return { reason: 'not-ready' }
    return (
      refusedByMode(state.mode, 'eventual', 'read') ?? epochRefusal(this.#replica, epoch, 'data')
    )
  }

  /** Undefined: it may be written here. */
  writing(message: EventualWrite, context: Context): RegionRefusal | undefined {
    const refusal = this.open(message.epoch, context)
    if (refusal !== undefined) return refusal
    const { ops, after } = message
    if (ops.length > OPS_MAX || bytesOf(ops) > WRITE_BYTES_MAX) return { reason: 'too-large' }
    const { descriptor } = this.#replica
    if (!ops.every(({ key }) => holdsKey(descriptor, key))) return staleEpoch(this.#replica)
    if (after !== undefined && ahead(stampOf(after).ms, context.wallMs)) {
      context.mark('eventual.future-version')
      return { reason: 'future-version' }
    }
    return this.#admission.eventual(ops, this.#shelf.size, context)
  }

  /** Undefined: writes are taken under this epoch. */
  open(epoch: RegionEpoch, context: Context): RegionRefusal | undefined {
    return (
      this.reading(epoch, context) ?? refusedByMode(this.#replica.state.mode, 'eventual', 'write')
    )
  }
}

function bytesOf(ops: EventualWrite['ops']): number {
  let bytes = 0
  for (const { key, value } of ops) bytes += key.length + value.length
  return bytes
}
