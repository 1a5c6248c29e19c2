import type { WatchEvent, WatchResponse } from './types.ts'

export const EMPTY_RANGE = 'mvcc: watcher range is empty'
export const DUPLICATE_ID = 'mvcc: duplicate watch ID provided on the WatchStream'
export const START_COMPACTED = 'mvcc: required revision has been compacted'

/** The watch ID of failed creates and of progress responses for a whole stream. */
export const NO_WATCHER = -1

/** Approximate encoded size of an event without its key and value. */
const EVENT_BYTES = 32

const NO_EVENTS: readonly WatchEvent[] = []

export type Header = WatchResponse['header']

export function response(
  header: Header,
  watchId: number,
  fields: Partial<Omit<WatchResponse, 'header' | 'watchId'>> = {},
): WatchResponse {
  const { created = false, canceled = false, fragment = false, cancelReason = '' } = fields
  const { compactRevision = 0, events = NO_EVENTS } = fields
  return {
    header,
    watchId,
    created,
    canceled,
    compactRevision,
    cancelReason,
    fragment,
    events,
  }
}

/** Splits a response into fragments of about `maxBytes`, with at least one event each. */
export function fragments(whole: WatchResponse, maxBytes: number): readonly WatchResponse[] {
  const pieces: WatchEvent[][] = []
  let piece: WatchEvent[] = []
  let bytes = 0
  for (const event of whole.events) {
    const size = eventBytes(event)
    if (piece.length > 0 && bytes + size > maxBytes) {
      pieces.push(piece)
      piece = []
      bytes = 0
    }
    piece.push(event)
    bytes += size
  }
  pieces.push(piece)
  return pieces.map((events, i) => ({ ...whole, events, fragment: i < pieces.length - 1 }))
}

function eventBytes({ kv, prevKv }: WatchEvent): number {
  const previous = prevKv === undefined ? 0 : prevKv.key.length + prevKv.value.length + EVENT_BYTES
  return EVENT_BYTES + kv.key.length + kv.value.length + previous
}
