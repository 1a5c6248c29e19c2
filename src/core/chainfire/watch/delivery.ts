import type { Event, KeyValue } from '../kv/types.ts'
import { fragments, type Header, NO_WATCHER, response } from './responses.ts'
import type { OutboxEntry, WatchStream } from './stream.ts'
import type { PreviousRequest, WatchEffect, WatchEvent, WatchResponse } from './types.ts'
import type { Watcher } from './watcher.ts'

interface Part {
  readonly entry: OutboxEntry
  readonly watcher: Watcher
  readonly header: Header
  readonly events: readonly WatchEvent[]
}

/** Responses that wait for the same request for previous values. */
interface Batch {
  readonly request: PreviousRequest
  readonly places: Map<Event, number>
  readonly parts: Part[]
}

/**
 * Turns matched events into responses and collects the resulting effects. It fetches each previous
 * value once for all watchers, and fragments large responses.
 */
export class Delivery {
  readonly #maxResponseBytes: number
  readonly #asked = new Map<number, Batch>()
  #effects: WatchEffect[] = []
  #batch: Batch | undefined
  #lastTicket = 0
  #last = response({ revision: 0, term: 0 }, NO_WATCHER)

  constructor(maxResponseBytes: number) {
    this.#maxResponseBytes = maxResponseBytes
  }

  /** Queues a response without events behind the stream's earlier responses. */
  control(stream: WatchStream, whole: WatchResponse): void {
    stream.enter([whole])
    this.flush(stream)
  }

  /**
   * Sends events to a watcher whose stream has capacity. Previous values below `compactRevision`
   * are omitted.
   */
  events(watcher: Watcher, header: Header, events: readonly WatchEvent[], compactRevision: number) {
    watcher.active = true
    const { stream, request } = watcher
    if (!request.prevKv && !request.fragment && stream.pass()) {
      this.#effects.push({
        type: 'deliver',
        stream: stream.id,
        response: this.#alike(header, watcher.id, events),
      })
      return
    }
    const entry = stream.enter(undefined)
    const part: Part = { entry, watcher, header, events }
    const wanted = request.prevKv
      ? events.filter((e) => e.previousRevision > 0 && e.kv.modRevision > compactRevision)
      : []
    if (wanted.length === 0) {
      this.#fill(part, events)
      return
    }
    this.#batch ??= this.#newBatch()
    for (const event of wanted) askFor(this.#batch, event)
    this.#batch.parts.push(part)
  }

  /** `values[i]` is the value of the request's `pairs[i]`. A duplicate reply is ignored. */
  previous(ticket: number, values: readonly (KeyValue | undefined)[]): void {
    const batch = this.#asked.get(ticket)
    if (batch === undefined) return
    this.#asked.delete(ticket)
    const shared = new Map<Event, WatchEvent>()
    for (const part of batch.parts) {
      const filled = part.events.map((event) => {
        const place = batch.places.get(event)
        if (place === undefined) return event
        const known = shared.get(event) ?? { ...event, prevKv: values[place] }
        shared.set(event, known)
        return known
      })
      this.#fill(part, filled)
    }
  }

  flush(stream: WatchStream): void {
    if (stream.closed) return
    stream.flush((whole) =>
      this.#effects.push({ type: 'deliver', stream: stream.id, response: whole }),
    )
  }

  ask(effect: WatchEffect): void {
    this.#effects.push(effect)
  }

  /** Repeats all unanswered requests for previous values. */
  retry(): void {
    for (const { request } of this.#asked.values()) this.ask({ type: 'previous', request })
  }

  /** Returns the effects collected since the last call. */
  take(): readonly WatchEffect[] {
    if (this.#batch !== undefined) {
      const { request } = this.#batch
      this.#asked.set(request.ticket, this.#batch)
      this.ask({ type: 'previous', request })
      this.#batch = undefined
    }
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  /** Reuses the last response object if it is equal, as it is when many streams watch one key. */
  #alike(header: Header, watchId: number, events: readonly WatchEvent[]): WatchResponse {
    const { header: before, watchId: id, events: told } = this.#last
    if (before !== header || id !== watchId || told !== events) {
      this.#last = response(header, watchId, { events })
    }
    return this.#last
  }

  #newBatch(): Batch {
    return { request: { ticket: ++this.#lastTicket, pairs: [] }, places: new Map(), parts: [] }
  }

  #fill({ entry, watcher, header }: Part, events: readonly WatchEvent[]): void {
    const whole = response(header, watcher.id, { events })
    entry.responses = watcher.request.fragment ? fragments(whole, this.#maxResponseBytes) : [whole]
    this.flush(watcher.stream)
  }
}

function askFor(batch: Batch, event: WatchEvent): void {
  if (batch.places.has(event)) return
  const pairs = batch.request.pairs as { key: Uint8Array; revision: number }[]
  batch.places.set(event, pairs.length)
  pairs.push({ key: event.kv.key, revision: event.kv.modRevision - 1 })
}
