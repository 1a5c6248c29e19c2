import type { Bytes } from '../../base/bytes.ts'
import { encoderOf } from '../../rpc/grpc/service.ts'
import {
  WatchDefinition,
  type WatchResponse as WatchMessage,
} from '../../rpc/proto/etcdserverpb/watch.ts'
import { type Event, Event_EventType } from '../../rpc/proto/mvccpb/kv.ts'
import type { WatchEvent, WatchResponse } from '../chainfire/router/chainfire.ts'
import { headerOf } from './header.ts'
import { keyValueOf } from './kv-responses.ts'
import type { Membership } from './member-list.ts'

const encode = encoderOf(WatchDefinition.methods.watch)
const KEPT_BYTES = 1 << 20

/**
 * Encodes watch responses. Thousands of streams may watch one key, so identical responses share a
 * frame.
 */
export class WatchFrames {
  readonly #membership: Membership
  /** The frames of the most recent events, by watch ID. */
  readonly #frames = new Map<number, Bytes>()
  #last: Pick<WatchResponse, 'header' | 'events'> | undefined
  #bytes = 0

  constructor(membership: Membership) {
    this.#membership = membership
  }

  frameOf(response: WatchResponse): Bytes {
    const { header, events, watchId, fragment } = response
    if (events.length === 0 || fragment) return encode(messageOf(this.#membership, response))
    if (events !== this.#last?.events || header !== this.#last.header) {
      this.#frames.clear()
      this.#bytes = 0
      this.#last = response
    }
    const known = this.#frames.get(watchId)
    if (known !== undefined) return known
    const frame = encode(messageOf(this.#membership, response))
    this.#bytes += frame.length
    if (this.#bytes <= KEPT_BYTES) this.#frames.set(watchId, frame)
    return frame
  }
}

function messageOf(membership: Membership, response: WatchResponse): WatchMessage {
  // etcd sends revision 0 when it cancels a watcher because of compaction.
  const compacted = response.canceled && response.compactRevision > 0
  const { revision, term } = response.header
  return {
    header: headerOf(membership, { revision: compacted ? 0 : revision, term }),
    watchId: BigInt(response.watchId),
    created: response.created,
    canceled: response.canceled,
    compactRevision: BigInt(response.compactRevision),
    cancelReason: response.cancelReason,
    fragment: response.fragment,
    events: response.events.map(eventOf),
  }
}

function eventOf({ type, kv, prevKv }: WatchEvent): Event {
  return {
    type: type === 'put' ? Event_EventType.PUT : Event_EventType.DELETE,
    kv: keyValueOf(kv),
    prevKv: prevKv && keyValueOf(prevKv),
  }
}
