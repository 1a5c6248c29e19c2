/** The input of a large message waits in a row of its sender, until the receiver has acknowledged it. */

import { messageRow } from './keys.ts'
import { INLINE_MESSAGE_BYTES, utf8Length } from './limits.ts'
import type { ActorRecord, Send } from './record.ts'
import { messageRecord } from './record.ts'
import type { RowEnvironment } from './row-environment.ts'
import type { TaskRows } from './tasks.ts'

/** What the ID and the size of that row take in the record. */
const REFERENCE_BYTES = 24

/** The size of a message's input, if that needs a row. */
export function storedBytesOf(input: string): number | undefined {
  const bytes = 3 * input.length > INLINE_MESSAGE_BYTES ? utf8Length(input) : 0
  return bytes > INLINE_MESSAGE_BYTES ? bytes : undefined
}

/** Returns the message as a record has it. `id` is for its row, if it needs one. */
export function withoutInput(send: Send, id: number): Send {
  const bytes = storedBytesOf(send.input)
  if (bytes === undefined) return send
  return { ...send, input: '', bytes: send.bytes - bytes + REFERENCE_BYTES, stored: { id, bytes } }
}

/** Writes the rows of the messages that `withoutInput` has made of `sends`. */
export function storeInputs(
  record: ActorRecord,
  sends: readonly Send[],
  placed: readonly Send[],
  environment: RowEnvironment,
): ActorRecord {
  const { rows } = environment
  let { lastSequence } = record
  for (const [index, { stored }] of placed.entries()) {
    if (stored === undefined) continue
    const { input } = sends[index] as Send
    rows.set(messageRow(rows.actor, stored.id), messageRecord.encode({ input }))
    environment.mark('durable.message-stored')
    environment.keepRows()
    lastSequence = Math.max(lastSequence, stored.id)
  }
  return lastSequence === record.lastSequence ? record : { ...record, lastSequence }
}

/** Returns undefined if the row was missed, or the message has been acknowledged. */
export function withInput<T extends Send>(
  message: T,
  rows: Pick<TaskRows, 'actor' | 'get'>,
): T | undefined {
  if (message.stored === undefined) return message
  const value = rows.get(messageRow(rows.actor, message.stored.id))
  return value && { ...message, ...messageRecord.decode(value), stored: undefined }
}

export const sumStoredBytes = (sends: readonly Send[]): number =>
  sends.reduce((sum, { stored }) => sum + (stored?.bytes ?? 0), 0)
