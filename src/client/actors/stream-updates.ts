/** Joins the chunks of an actor's effects to what each attempt has published so far. */

import type { Push } from './follower.ts'

/** All that one attempt of an effect has published so far. */
export interface StreamUpdate<Chunk = unknown> {
  /** What `context.run` has returned for the effect. */
  readonly id: number
  /** A retry has a higher one, and starts without chunks. */
  readonly attempt: number
  readonly chunks: readonly Chunk[]
  /** The number of chunks before these that were no longer kept. */
  readonly skipped: number
  /** The attempt has ended. A client that is away at that time is not told. */
  readonly isDone: boolean
}

interface ChunksMessage extends Omit<StreamUpdate, 'skipped'> {
  readonly from: number
}

/** The effects of one stream that a client remembers, so that it yields no chunk twice. */
const MAX_KNOWN_EFFECTS = 1024

export async function* updatesOf(
  pushes: AsyncIterable<Push>,
): AsyncGenerator<StreamUpdate, void, void> {
  const known = new Map<number, StreamUpdate>()
  for await (const { type, data } of pushes) {
    const message = data as ChunksMessage
    const update = type === 'chunks' ? merge(known.get(message.id), message) : undefined
    if (update === undefined) continue
    known.delete(update.id)
    known.set(update.id, update.isDone ? { ...update, chunks: [] } : update)
    if (known.size > MAX_KNOWN_EFFECTS) known.delete(known.keys().next().value as number)
    yield update
  }
}

/** Returns undefined if the message has nothing new. After a reconnect, a node sends all chunks again. */
function merge(known: StreamUpdate | undefined, message: ChunksMessage): StreamUpdate | undefined {
  const { id, attempt, from, chunks, isDone } = message
  const first = { id, attempt, chunks, skipped: from, isDone }
  if (known === undefined || known.attempt < attempt) return first
  if (known.attempt > attempt || known.isDone) return undefined
  const end = known.skipped + known.chunks.length
  if (from > end) return first
  const added = chunks.slice(end - from)
  if (added.length === 0 && !isDone) return undefined
  return { ...known, chunks: [...known.chunks, ...added], isDone }
}
