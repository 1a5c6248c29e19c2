/**
 * Delivers committed messages to the regions of their receivers, with one delivery in flight for each
 * sender and receiver. It may give up at any time: the wake-up index offers the messages again.
 */

import { type KeyText, keyBytes } from '../../../base/bytes.ts'
import { actorOfRow } from '../../../core/durable/keys.ts'
import { sumStoredBytes, withInput } from '../../../core/durable/large-messages.ts'
import type { DurableLimits } from '../../../core/durable/limits.ts'
import { type Delivery, nextMessages } from '../../../core/durable/outbox.ts'
import { type OutboxMessage, sumBytes } from '../../../core/durable/record.ts'
import type { RegionId } from '../../../core/flaredb/region/types.ts'
import type { Context } from '../../../runtime/index.ts'
import { hostedRegion } from '../protocol.ts'
import type { Job } from './active-actor.ts'
import { type BatchItem, BatchSender } from './batch-sender.ts'
import { runAcknowledgement } from './jobs.ts'

const MAX_ATTEMPTS = 8
const TRANSFER_BYTES = 256

/** A delivery, from the offer until its acknowledgement is committed. */
interface Transfer extends BatchItem {
  readonly id: string
  readonly sender: KeyText
  readonly delivery: Delivery
}

export class MessageSender {
  readonly #context: Context
  readonly #limits: DurableLimits
  readonly #submit: (job: Job) => void
  readonly #sender: BatchSender<Transfer, 'send-messages'>
  readonly #transfers = new Set<string>()
  #bytes = 0

  constructor(
    context: Context,
    region: RegionId,
    limits: DurableLimits,
    submit: (job: Job) => void,
  ) {
    this.#context = context
    this.#limits = limits
    this.#submit = submit
    this.#sender = new BatchSender<Transfer, 'send-messages'>(context, {
      through: hostedRegion.ref(context.self.node, `${region}`),
      request: (epoch, transfers, to) => {
        const deliveries = transfers.map(({ delivery }) => delivery)
        return { kind: 'send-messages', ...to, epoch, deliveries }
      },
      onReply: (transfer, applied = 0) => this.#acknowledge(transfer, applied),
      shouldRetry: (transfer) => this.#shouldRetry(transfer),
    })
  }

  get deliveries(): number {
    return this.#transfers.size
  }

  /** Call it with an actor's outbox after each commit of its record. */
  offer(sender: KeyText, outbox: readonly OutboxMessage[]): void {
    if (outbox.length === 0) return
    const from = actorOfRow(sender)
    for (const [receiver, messages] of nextMessages(outbox)) {
      const id = `${sender}\0${receiver}`
      if (this.#transfers.has(id)) continue
      if (this.#bytes >= this.#limits.deliveryBytes) {
        this.#context.mark('durable.deliveries-full')
        return
      }
      const delivery = { from, to: (messages[0] as OutboxMessage).to, messages }
      const storedBytes = sumStoredBytes(messages)
      const bytes = TRANSFER_BYTES + id.length + sumBytes(messages) + storedBytes
      const transfer = { id, sender, receiver: keyBytes(receiver), delivery, bytes, attempts: 0 }
      this.#transfers.add(id)
      this.#bytes += bytes
      if (storedBytes === 0) this.#sender.send([transfer])
      else this.#sendWithInputs(transfer, messages)
    }
  }

  #sendWithInputs(transfer: Transfer, stored: readonly OutboxMessage[]): void {
    let loaded: (OutboxMessage | undefined)[] = []
    this.#submit({
      actor: transfer.sender,
      bytes: 0,
      run(_, actor) {
        loaded = stored.map((message) => withInput(message, actor.ownRows))
      },
      done: (error) => {
        const messages = loaded.filter((each) => each !== undefined)
        if (error !== undefined || messages.length < stored.length) this.#release(transfer)
        else this.#sender.send([{ ...transfer, delivery: { ...transfer.delivery, messages } }])
      },
    })
  }

  #release({ id, bytes }: Transfer): void {
    this.#transfers.delete(id)
    this.#bytes -= bytes
  }

  /** Returns false if the receiver has applied none of the messages. */
  #acknowledge(transfer: Transfer, applied: number): boolean {
    const { sender: actor, delivery } = transfer
    if (!delivery.messages.some(({ sequence }) => sequence <= applied)) return false
    this.#submit({
      actor,
      bytes: 0,
      run: (batch, sender) => runAcknowledgement(batch, sender, delivery.to, applied),
      done: () => this.#release(transfer),
    })
    return true
  }

  /** Retries may take only half of the memory, so that a stalled receiver does not delay others. */
  #shouldRetry(transfer: Transfer): boolean {
    if (transfer.attempts < MAX_ATTEMPTS && 2 * this.#bytes <= this.#limits.deliveryBytes)
      return true
    this.#context.mark('durable.delivery-abandoned')
    this.#release(transfer)
    return false
  }
}
