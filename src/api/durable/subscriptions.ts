/**
 * The subscriptions of one thread. For each region in which it has one, a long poll tells it the number of each
 * actor's last event. The events are then read like any row, once for all subscribers at the same position.
 */

import {
  hostedRegion,
  type NoticePosition,
  type NoticeReply,
} from '../../actors/durable/protocol.ts'
import { type KeyText, keyBytes, keyText } from '../../base/bytes.ts'
import { fellBehind, firstPosition, jumpOf } from '../../core/durable/events.ts'
import { actorRow, eventRow } from '../../core/durable/keys.ts'
import { ACTORS_NAMESPACE_ID } from '../../core/durable/namespace.ts'
import {
  type ActorRecord,
  actorRecord,
  eventRecord,
  NEW_RECORD,
} from '../../core/durable/record.ts'
import type {
  ActorId,
  ActorOutcome,
  ActorProblem,
  EventPage,
  SubscribeRequest,
  VerifiedUser,
} from '../../core/durable/types.ts'
import type { RegionDescriptor } from '../../core/flaredb/region/types.ts'
import { Backoff } from '../backoff.ts'
import type { Clients } from '../flaredb/router/clients.ts'
import { andThen, type Failure } from '../flaredb/router/outcome.ts'
import { Reader } from '../flaredb/router/reader.ts'
import { handleResponse } from '../flaredb/router/region-sender.ts'
import type { TracedBackoff } from '../flaredb/router/request-trace.ts'
import { type Done, failWith } from './outcome.ts'

/** A page ends with the event that reaches either limit. */
const PAGE_EVENTS = 64
const PAGE_BYTES = 64 * 1024
/** Of one read, which keeps it below the limit of a get. A record can be as large as 16 events. */
const READ_EVENTS = 240
const EVENTS_PER_RECORD = 16
const READS_PER_REGION = 2

export interface Subscription {
  /**
   * Waits for the events after the last page. Subscribers share pages. Only the first may be empty, and none
   * follows a problem.
   */
  read(done: Done<EventPage>): void
  /** Of an end user, who has a new token. */
  renew?(user: VerifiedUser): void
  /** A read in progress then never ends. */
  close(): void
}

type Start = Pick<SubscribeRequest, 'after' | 'isResumed'>

interface Subscriber {
  readonly start: Start
  /** Undefined until the actor's record was first read for it. */
  after: number | undefined
  /** `new`: its position must be checked by a read that has not begun. Only its latest fetch counts. */
  status: 'new' | 'checked' | Fetch
  hasPage: boolean
  /** Set while it reads. */
  done: Done<EventPage> | undefined
}

/** The subscribers of one actor. */
interface Feed {
  readonly kind: string
  readonly row: KeyText
  readonly subscribers: Set<Subscriber>
  /** The highest number that it has heard of since its watch last missed notices. */
  lastEvent: number
  /** The events to read for a page. Few large ones fill it. */
  pageEvents: number
  watch: Watch | 'locating' | undefined
}

/** The feeds in one region, while that has the same range. */
interface Watch {
  readonly id: string
  readonly descriptor: RegionDescriptor
  readonly feeds: Map<KeyText, Feed>
  /** The feeds that may have subscribers to serve. */
  readonly due: Set<Feed>
  /** Undefined until the first reply. Reads begin only then, so that no event falls between a read and a notice. */
  position: NoticePosition | undefined
  reads: number
}

/** The rows that some subscribers of a feed need: its record, or the events after `after`. */
interface Fetch {
  readonly feed: Feed
  readonly subscribers: readonly Subscriber[]
  readonly after: number | undefined
  readonly rows: readonly KeyText[]
}

export class Subscriptions {
  readonly #clients: Clients
  readonly #timeoutMs: number
  readonly #check: (kind: string, record: ActorRecord) => ActorProblem | undefined
  readonly #feeds = new Map<KeyText, Feed>()
  readonly #watches = new Map<string, Watch>()

  /** `check` tells why this node may not show an actor. */
  constructor(
    clients: Clients,
    timeoutMs: number,
    check: (kind: string, record: ActorRecord) => ActorProblem | undefined,
  ) {
    this.#clients = clients
    this.#timeoutMs = timeoutMs
    this.#check = check
  }

  open(actor: ActorId, start: Start): Subscription {
    const row = actorRow(actor)
    const empty = { kind: actor.kind, row, lastEvent: 0, pageEvents: PAGE_EVENTS, watch: undefined }
    const feed = this.#feeds.get(row) ?? { ...empty, subscribers: new Set() }
    const subscriber: Subscriber = {
      start,
      after: undefined,
      status: 'new',
      hasPage: false,
      done: undefined,
    }
    this.#feeds.set(row, feed)
    feed.subscribers.add(subscriber)
    return {
      read: (done) => {
        subscriber.done = done
        const { watch } = feed
        if (watch === undefined) this.#locate(feed)
        else if (watch !== 'locating' && isDue(subscriber, feed)) this.#serve(watch, [feed])
      },
      close: () => {
        subscriber.done = undefined
        if (!feed.subscribers.delete(subscriber) || feed.subscribers.size > 0) return
        this.#feeds.delete(row)
        if (typeof feed.watch === 'object') feed.watch.feeds.delete(row)
      },
    }
  }

  #backoff(): TracedBackoff {
    return new Backoff(this.#clients.external, this.#timeoutMs)
  }

  #locate(feed: Feed): void {
    feed.watch = 'locating'
    const position = { namespace: ACTORS_NAMESPACE_ID, key: keyBytes(feed.row) }
    this.#clients.cache.locate(position, this.#backoff(), (region) => {
      feed.watch = undefined
      if (!region.ok) return fail([...feed.subscribers], region)
      if (feed.subscribers.size === 0) return
      const { descriptor } = region.value
      const id = idOf(descriptor)
      const known = this.#watches.get(id)
      const fresh = { id, descriptor, position: undefined, reads: 0 }
      const watch = known ?? { ...fresh, feeds: new Map(), due: new Set() }
      this.#watches.set(id, watch)
      watch.feeds.set(feed.row, feed)
      feed.watch = watch
      forget(feed)
      if (known === undefined) this.#poll(watch, this.#backoff())
      this.#serve(watch, [feed])
    })
  }

  #poll(watch: Watch, backoff: TracedBackoff): void {
    const { cache, sender } = this.#clients
    const end = (failure?: Failure): void => this.#end(watch, failure)
    if (watch.feeds.size === 0) {
      end()
      return
    }
    const waitMs = Math.floor(this.#timeoutMs / 2)
    const onReply = (reply: NoticeReply): void => {
      this.#onNotices(watch, reply)
      this.#poll(watch, this.#backoff())
    }
    const position = { namespace: ACTORS_NAMESPACE_ID, key: watch.descriptor.from }
    cache.locate(
      position,
      backoff,
      andThen(end, (region) => {
        if (idOf(region.descriptor) !== watch.id) return end()
        const { epoch } = region.descriptor
        sender.sendTo(
          hostedRegion,
          region,
          { kind: 'await-events', epoch, after: watch.position, waitMs },
          { backoff, idempotent: true, waitMs: watch.position ? waitMs : 0 },
          handleResponse(backoff, () => this.#poll(watch, backoff), end, onReply),
        )
      }),
    )
  }

  /** Without a failure, the feeds move to the regions that have them now. */
  #end(watch: Watch, failure: Failure | undefined): void {
    const feeds = [...watch.feeds.values()]
    this.#watches.delete(watch.id)
    watch.feeds.clear()
    for (const feed of feeds) feed.watch = undefined
    for (const feed of feeds) {
      if (failure !== undefined) fail([...feed.subscribers], failure)
      else if (feed.watch === undefined) this.#locate(feed)
    }
  }

  #onNotices(watch: Watch, { next, notices }: NoticeReply): void {
    watch.position = next
    const feeds = notices === undefined ? [...watch.feeds.values()] : []
    for (const feed of feeds) forget(feed)
    for (const { actor, lastEvent } of notices ?? []) {
      const feed = watch.feeds.get(actor)
      if (feed === undefined) continue
      feed.lastEvent = Math.max(feed.lastEvent, lastEvent)
      feeds.push(feed)
    }
    this.#serve(watch, feeds)
  }

  /** Starts the reads that the subscribers of these feeds need, as far as the region's limit allows. */
  #serve(watch: Watch, feeds: readonly Feed[]): void {
    for (const feed of feeds) watch.due.add(feed)
    while (watch.position !== undefined && watch.reads < READS_PER_REGION) {
      const fetches = takeFetches(watch)
      if (fetches.length === 0) return
      const keys = [...new Set(fetches.flatMap(({ rows }) => rows))].map(keyBytes)
      const reader = new Reader(this.#clients, ACTORS_NAMESPACE_ID, 'strong', this.#backoff())
      watch.reads++
      reader.get(keys, undefined, (found) => {
        const rows = found.ok ? found.value : []
        const values = new Map(rows.map(({ key, value }) => [keyText(key), value]))
        for (const fetch of fetches) {
          if (!found.ok) fail(fetch.subscribers, found)
          else if (fetch.after === undefined) this.#onRecord(fetch, values)
          else onEvents(fetch, fetch.after, values)
        }
        watch.reads--
        // Some feeds may have moved meanwhile.
        for (const { feed } of fetches) {
          if (typeof feed.watch === 'object') this.#serve(feed.watch, [feed])
        }
        this.#serve(watch, [])
      })
    }
  }

  #onRecord(fetch: Fetch, values: Values): void {
    const { feed, subscribers } = fetch
    const value = values.get(feed.row)
    const record = value === undefined ? NEW_RECORD : actorRecord.decode(value)
    const rejection = this.#check(feed.kind, record)
    for (const subscriber of subscribers) {
      if (subscriber.status !== fetch) continue
      subscriber.status = 'checked'
      feed.lastEvent = Math.max(feed.lastEvent, record.lastEvent)
      const position = rejection
        ? ({ ok: false, problem: rejection } as const)
        : positionIn(record, subscriber)
      if (!position.ok) {
        answer(subscriber, position)
        continue
      }
      const last = position.value
      subscriber.after = last
      // A client that has named no position needs this one to resume, even if the next read fails.
      const isNeeded = last === feed.lastEvent || subscriber.start.after === undefined
      if (isNeeded && !subscriber.hasPage)
        answer(subscriber, { ok: true, value: { events: [], last } })
    }
  }
}

type Values = ReadonlyMap<KeyText, Uint8Array>

/** A subscription that has begun continues through a deletion, but not if its events were lost. */
function positionIn(record: ActorRecord, { start, after }: Subscriber): ActorOutcome<number> {
  const position =
    after === undefined ? firstPosition(record, start) : ({ ok: true, value: after } as const)
  if (!position.ok || position.value <= record.lastEvent) return position
  const last = `the actor's last event is ${record.lastEvent}, not ${position.value}`
  return fellBehind(`${last}, as after a restore or a forced recovery`)
}

const idOf = ({ id, epoch }: RegionDescriptor): string => `${id} ${epoch.version}`

const isDue = ({ done, status, after = 0 }: Subscriber, { lastEvent }: Feed): boolean =>
  done !== undefined && (status === 'new' || (status === 'checked' && after < lastEvent))

/** The feed may have missed notices. What is being read for it is then ignored. */
function forget(feed: Feed): void {
  feed.lastEvent = 0
  for (const subscriber of feed.subscribers) subscriber.status = 'new'
}

/** Takes as much of a region's work as fits in one read. The feeds and subscribers that it serves move to the end. */
function takeFetches(watch: Watch): Fetch[] {
  const fetches: Fetch[] = []
  let room = READ_EVENTS
  for (const feed of watch.due) {
    const due = feed.watch === watch ? [...feed.subscribers].filter((s) => isDue(s, feed)) : []
    const groups = Map.groupBy(due, ({ status, after }) => (status === 'new' ? undefined : after))
    for (const [after, subscribers] of groups) {
      const length = after === undefined ? 0 : Math.min(feed.pageEvents, feed.lastEvent - after)
      room -= length || EVENTS_PER_RECORD
      if (room < 0) {
        if (fetches.at(-1)?.feed === feed) moveToEnd(watch.due, feed)
        return fetches
      }
      const events = Array.from({ length }, (_, i) => eventRow(feed.row, Number(after) + 1 + i))
      const fetch = { feed, subscribers, after, rows: after === undefined ? [feed.row] : events }
      fetches.push(fetch)
      for (const each of subscribers) {
        each.status = fetch
        moveToEnd(feed.subscribers, each)
      }
    }
    watch.due.delete(feed)
  }
  return fetches
}

function moveToEnd<T>(set: Set<T>, item: T): void {
  set.delete(item)
  set.add(item)
}

function onEvents(fetch: Fetch, after: number, values: Values): void {
  const { feed, subscribers, rows } = fetch
  const events: EventPage['events'][number][] = []
  let bytes = 0
  let jump: number | undefined
  for (const row of rows) {
    const value = values.get(row)
    if (value === undefined || bytes >= PAGE_BYTES) break
    const event = eventRecord.decode(value)
    jump = jumpOf(event)
    if (jump !== undefined) break
    events.push({ number: after + 1 + events.length, ...event })
    bytes += value.length
  }
  if (bytes > 0)
    feed.pageEvents = Math.min(PAGE_EVENTS, Math.ceil((events.length * PAGE_BYTES) / bytes))
  const last = after + events.length
  const outcome =
    events.length > 0
      ? ({ ok: true, value: { events, last } } as const)
      : fellBehind(
          `the event after ${after} is no longer kept, or was lost in a restore or a recovery`,
        )
  for (const subscriber of subscribers) {
    if (subscriber.status !== fetch) continue
    Object.assign(subscriber, { after: jump ?? last, status: 'checked' })
    // With only a jump to show, its read continues behind that.
    if (outcome.ok || jump === undefined) answer(subscriber, outcome)
  }
}

function answer(subscriber: Subscriber, outcome: Parameters<Done<EventPage>>[0]): void {
  const { done } = subscriber
  subscriber.done = undefined
  subscriber.hasPage = true
  done?.(outcome)
}

function fail(subscribers: readonly Subscriber[], failure: Failure): void {
  for (const subscriber of subscribers) failWith((outcome) => answer(subscriber, outcome))(failure)
}
