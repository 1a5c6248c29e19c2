/**
 * An actor's outbox. A delivery always begins with the oldest message that its receiver has not
 * acknowledged, and skips none. A receiver that ignores the sequence numbers it has passed therefore
 * applies each message once and in order, however deliveries are repeated or reordered.
 */

import type { KeyText } from '../../base/bytes.ts'
import { actorRow } from './keys.ts'
import {
  type DurableLimits,
  MAX_MESSAGES_PER_DELIVERY,
  MAX_SEND_BYTES,
  REQUEST_BYTES,
  utf8Length,
} from './limits.ts'
import { type ActorRecord, type OutboxMessage, type Send, sumBytes } from './record.ts'
import type { ActorId } from './types.ts'

/** Consecutive messages from one actor to another. */
export interface Delivery {
  readonly from: ActorId
  readonly to: ActorId
  readonly messages: readonly Pick<OutboxMessage, 'sequence' | 'handler' | 'input'>[]
}

const MESSAGE_OVERHEAD_BYTES = 48
/** More than one actor can send for long. The numbers stay below 2^53 for a thousand years. */
const SEQUENCES_PER_MS = 256

export function newSend(to: ActorId, handler: string, input: string): Send {
  const textBytes = to.kind.length + utf8Length(to.key) + handler.length + utf8Length(input)
  return { to, handler, input, bytes: textBytes + MESSAGE_OVERHEAD_BYTES }
}

/**
 * Whether the outbox can take `sends`. Half of it is reserved for the handlers of messages, so that
 * calls and timers cannot fill the outboxes of two actors that wait for each other.
 */
export function fitsOutbox(
  outbox: readonly OutboxMessage[],
  sends: readonly Send[],
  isMessage: boolean,
  limits: DurableLimits,
): boolean {
  if (sends.length === 0 || outbox.length === 0) return true
  const halves = isMessage ? 2 : 1
  return (
    outbox.length + sends.length <= halves * limits.outboxMessages &&
    sumBytes(outbox) + sumBytes(sends) <= halves * MAX_SEND_BYTES
  )
}

export function enqueue(record: ActorRecord, sends: readonly Send[], sentMs: number): ActorRecord {
  if (sends.length === 0) return record
  // A forced recovery can roll a sender back. Its receivers would ignore numbers that it used again.
  let lastSequence = Math.max(record.lastSequence, sentMs * SEQUENCES_PER_MS)
  const added = sends.map((send) => ({ ...send, sequence: ++lastSequence, sentMs }))
  return { ...record, outbox: [...record.outbox, ...added], lastSequence }
}

/** Removes the messages to one receiver up to the sequence number `applied`. */
export function acknowledge(record: ActorRecord, receiver: ActorId, applied: number): ActorRecord {
  const outbox = record.outbox.filter(
    ({ to, sequence }) =>
      sequence > applied || to.key !== receiver.key || to.kind !== receiver.kind,
  )
  return outbox.length === record.outbox.length ? record : { ...record, outbox }
}

/** Returns the next messages for each receiver, by the receiver's row. */
export function nextMessages(outbox: readonly OutboxMessage[]): Map<KeyText, OutboxMessage[]> {
  const byReceiver = Map.groupBy(outbox, ({ to }) => actorRow(to))
  for (const messages of byReceiver.values()) {
    let count = 0
    let bytes = 0
    for (const message of messages) {
      bytes += message.bytes
      if (++count === MAX_MESSAGES_PER_DELIVERY || bytes >= REQUEST_BYTES) break
    }
    messages.length = count
  }
  return byReceiver
}
