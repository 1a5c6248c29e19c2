import type { Event } from '../kv/types.ts'
import { type KeySpan, spanContains, spanOf } from '../mvcc/key-span.ts'
import { keyText } from '../mvcc/key-text.ts'
import type { WatchStream } from './stream.ts'
import type { WatchCreate } from './types.ts'

export type WatcherState =
  /** All its events up to the set's revision have been queued. */
  | 'synced'
  /** It is behind and waits for a history read. */
  | 'unsynced'
  /** It is behind and its stream is full. */
  | 'victim'
  /** It was canceled, or its stream was closed. */
  | 'removed'

export class Watcher {
  readonly id: number
  readonly stream: WatchStream
  readonly span: KeySpan
  readonly request: WatchCreate
  state: WatcherState = 'removed'
  /** The lowest revision that the watcher may still need, like etcd's `minRev`. */
  next: number
  /** Whether an event was sent since the last progress tick. */
  active = false

  constructor(id: number, stream: WatchStream, request: WatchCreate, next: number) {
    this.id = id
    this.stream = stream
    this.request = request
    this.span = spanOf(request.key, request.rangeEnd)
    this.next = next
  }

  /** Whether `event` matches and has not been sent yet. */
  owes(event: Event): boolean {
    const { kv, type } = event
    if (kv.modRevision < this.next || !spanContains(this.span, keyText(kv.key))) return false
    return type === 'put' ? !this.request.noPut : !this.request.noDelete
  }
}
