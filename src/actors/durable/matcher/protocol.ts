/** Messages of the matcher, which tells workers' polls where work waits. */

import { nodeNameSchema } from '../../../base/ids.ts'
import {
  added,
  count,
  type Infer,
  list,
  nothing,
  oneOf,
  optional,
  struct,
  text,
} from '../../../base/schema.ts'
import { MAX_PRINCIPAL_BYTES, MAX_WORKER_BYTES } from '../../../core/durable/limits.ts'
import { nameSchema, queueSchema } from '../../../core/durable/record.ts'
import {
  MAX_POLLED_EFFECTS,
  type QueuedEffect,
  type QueueStatus,
} from '../../../core/durable/task-queues.ts'
import { epoch, region } from '../../../core/flaredb/region/types.ts'
import { declareActor, type MessageOf, request } from '../../../runtime/index.ts'

/** Of one request. */
export const MAX_OFFERS = 256
export const MAX_LISTED_QUEUES = 2048
export const MAX_LISTED_EFFECTS = 16
/** A host repeats its offers at this interval, so a new matcher soon has them all. */
export const OFFER_MS = 1000

export const partitionSchema = text(256)
export const workerSchema = text(MAX_WORKER_BYTES)

const queuedEffect = { queue: queueSchema, effect: nameSchema }
const host = { node: nodeNameSchema, region, epoch }

/** A line of a region's backlog. */
export type Source = Infer<typeof source>
const source = struct({ ...host, partition: partitionSchema })

export type Offer = Infer<typeof offer>
const offer = struct({
  ...queuedEffect,
  partition: partitionSchema,
  /** The effects that can be taken now, and all that wait. */
  available: count,
  backlog: count,
  oldestWaitMs: count,
})

const status = struct<QueueStatus>({
  queue: queueSchema,
  workers: count,
  backlog: count,
  oldestWaitMs: count,
  unserved: list(nameSchema, MAX_LISTED_EFFECTS),
  effects: list(nameSchema, MAX_LISTED_EFFECTS),
})

const error = oneOf('no-leader', 'overloaded')

export const matcherRequests = {
  /** Replaces the earlier offers of these lines. The reply has the number of workers for each. */
  offer: request(
    { ...host, offers: list(offer, MAX_OFFERS) },
    { reply: list(count, MAX_OFFERS), error },
  ),
  /** Waits for an offer. `failed` is the last one, if its host could not be asked. */
  poll: request(
    {
      queue: queueSchema,
      worker: workerSchema,
      effects: list(nameSchema, MAX_POLLED_EFFECTS),
      max: count,
      waitMs: count,
      failed: optional(source),
      principal: added(text(MAX_PRINCIPAL_BYTES)),
    },
    { reply: optional(source), error },
  ),
  /** A worker that has no room does not poll, but renews. */
  renewed: request({ ...queuedEffect, worker: workerSchema }, { reply: nothing, error }),
  list: request(
    { declared: list(struct<QueuedEffect>(queuedEffect), MAX_LISTED_QUEUES) },
    { reply: list(status, MAX_LISTED_QUEUES), error },
  ),
}
export type MatcherRequests = typeof matcherRequests
export type Poll = MessageOf<MatcherRequests, 'poll'>

/** Each node has one, with the key of the system group. That of its leader serves, and the others forward. */
export const matcherActor = declareActor('queue-matcher', matcherRequests)
