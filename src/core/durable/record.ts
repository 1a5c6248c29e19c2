/** The values that durable actors store. Records are immutable. */

import { type RecordCodec, recordCodec } from '../../base/record-codec.ts'
import {
  added,
  bool,
  count,
  type Fields,
  type Infer,
  list,
  oneOf,
  optional,
  type Schema,
  struct,
  text,
  union,
} from '../../base/schema.ts'
import { MAX_TRACE_BYTES } from '../../base/tracer.ts'
import { NO_TS } from '../flaredb/region/timestamps.ts'
import { timestampSchema } from '../flaredb/region/types.ts'
import {
  MAX_ACTOR_KEY_BYTES,
  MAX_COLLECTIONS,
  MAX_DATA_BYTES,
  MAX_EFFECT_KEY_BYTES,
  MAX_ERROR_LENGTH,
  MAX_EVENT_BYTES,
  MAX_FAILURES,
  MAX_INDEX_ENTRIES,
  MAX_INPUT_BYTES,
  MAX_NAME_LENGTH,
  MAX_QUEUE_LENGTH,
  MAX_REPEAT_BYTES,
  MAX_REPLY_BYTES,
  MAX_RESULTS,
  MAX_ROW_BYTES,
  MAX_SENDS,
  MAX_SESSION_RESULTS,
  MAX_STACK_BYTES,
  MAX_STATE_BYTES,
  MAX_TASK_INDEXES,
  MAX_TIMER_ID_BYTES,
  MAX_TIMERS,
  MAX_WAIT_LENGTH,
  MAX_WORKER_BYTES,
  RESULT_EXTRA_BYTES,
} from './limits.ts'
import type { ActorId, ActorSnapshot, CallAnswer, Exception } from './types.ts'

/** Sampled work has a trace context. See `traces.ts`. */
export interface Traced {
  readonly trace?: string | undefined
}
export const traceSchema = text(MAX_TRACE_BYTES)

/** A struct with a trace context, and then the fields that were added `later`. */
export const traced = <T extends object, Later = unknown>(
  fields: Fields<T>,
  later?: Fields<Later>,
) =>
  struct({ ...fields, trace: added(traceSchema), ...later } as Fields<T & Traced & Partial<Later>>)

export type PendingTimer = ActorSnapshot['timers'][number] & Traced

export const nameSchema = text(MAX_NAME_LENGTH)
export const queueSchema = text(MAX_QUEUE_LENGTH)
/** The name of a result handler, and perhaps that of a queue of workers. */
const taskIndexNameSchema = text(MAX_NAME_LENGTH + 1 + MAX_QUEUE_LENGTH)
export const inputSchema = text(MAX_INPUT_BYTES)
export const errorSchema = text(MAX_ERROR_LENGTH)
export const actorIdSchema: Schema<ActorId> = struct({
  kind: nameSchema,
  key: text(MAX_ACTOR_KEY_BYTES),
})
export const resultSchema = text(MAX_REPLY_BYTES + RESULT_EXTRA_BYTES)
export const exceptionFields = {
  name: nameSchema,
  message: errorSchema,
  code: optional(nameSchema),
  data: optional(text(MAX_DATA_BYTES)),
}
export const callResults = {
  returned: struct({ reply: text(MAX_REPLY_BYTES) }),
  threw: struct<Exception>(exceptionFields),
}
export const waitSchema = text(MAX_WAIT_LENGTH)
export const deferred = struct({ wait: waitSchema })
const callResultSchema: Schema<CallAnswer> = union('type', { ...callResults, deferred })

export const messageFields = {
  handler: nameSchema,
  input: resultSchema,
  task: count,
}

const send = { to: actorIdSchema, ...messageFields, bytes: count }
export interface Send extends Traced {
  readonly to: ActorId
  /** Empty for a reply. Its input is then the outcome of the request. */
  readonly handler: string
  readonly input: string
  /** Of a request and its reply: the ID of the requester's task. Otherwise 0. */
  readonly task: number
  /** An upper bound on its size in the record. */
  readonly bytes: number
  /** The row that has its input instead. See `large-messages.ts`. */
  readonly stored?: { readonly id: number; readonly bytes: number } | undefined
}

const extras = { trace: added(traceSchema), stored: added(struct({ id: count, bytes: count })) }

export interface OutboxMessage extends Send {
  /** Increases with each message of the sender, whatever its receiver. */
  readonly sequence: number
  readonly sentMs: number
}
const outboxMessage = struct<OutboxMessage>({
  ...send,
  sequence: count,
  sentMs: count,
  ...extras,
})

const storedResult = struct({
  sequence: count,
  /** Undefined if it was dropped to save space. The call was applied. */
  result: optional(callResultSchema),
  /** The size of the result's text. */
  bytes: count,
})

export interface Session extends Infer<typeof session> {}
const session = struct({
  id: timestampSchema,
  /** Calls below this sequence number are no longer run. */
  ackedBelow: count,
  results: list(storedResult, MAX_SESSION_RESULTS),
  /** The place of the latest call that has had its turn. See `order.ts`. */
  last: added(count),
})

/** A session that has left its actor's record, and the round in which it did. */
export const sessionRecord = recordCodec(struct({ session, round: count }))

/** Work that an actor has yet to finish, or a dead letter. See `tasks.ts`. */
export interface Task extends Infer<typeof task> {}
const task = traced(
  {
    id: count,
    /** An `effect` or a `request` waits for its outcome, and then becomes a `result`. */
    type: oneOf('effect', 'request', 'result', 'message', 'timer'),
    /** The handler that will run. That of an effect also names the effect. */
    handler: nameSchema,
    /** Of the effect, or else of the handler. */
    input: resultSchema,
    /** What the result handler gets besides the outcome. */
    data: text(MAX_DATA_BYTES),
    /** The sender of a message, or the receiver of a request. */
    peer: optional(actorIdSchema),
    /** The attempts of the effect that were started, or the runs of the handler that threw. */
    attempts: count,
    /** Why the last attempt failed. */
    error: errorSchema,
    createdMs: count,
    /** The next attempt, or the timeout. */
    dueMs: optional(count),
    /** The attempts of the effect that threw or timed out, and the number of the last. The others were lost. */
    failed: added(struct({ count, last: count })),
  },
  {
    /** The queue of workers that its caller has chosen instead of the effect's own. */
    queue: added(queueSchema),
    /** The lease of the attempt that a worker has taken, until that has ended. */
    worker: added(
      struct({
        name: text(MAX_WORKER_BYTES),
        queue: queueSchema,
        startedMs: count,
        deadlineMs: count,
        renewedMs: count,
        /** True while the worker holds a suspect that it has not begun, because it is still finishing other attempts. */
        isWaiting: added(bool),
      }),
    ),
    /** What its idempotency key follows from, instead of its ID. */
    key: added(text(MAX_EFFECT_KEY_BYTES)),
    /** How many attempts in a row, before the latest, were lost with their workers. See `lost-attempts.ts`. */
    lost: added(count),
  },
)
export const taskRecord = recordCodec(task)

export interface ActorRecord extends Infer<typeof actorRecord> {}
export const actorRecord = recordCodec(
  struct({
    /** JSON text. Empty, with version 0, until a handler has returned, and after a deletion. */
    state: text(MAX_STATE_BYTES),
    stateVersion: count,
    timers: list(
      traced({
        name: nameSchema,
        id: text(MAX_TIMER_ID_BYTES),
        dueMs: count,
        repeat: text(MAX_REPEAT_BYTES),
        attempts: count,
      }),
      MAX_TIMERS,
    ),
    outbox: list(outboxMessage, 2 * MAX_SENDS),
    /** The last number that a message or a task has got. */
    lastSequence: count,
    /** The numbers of the overflow rows, whose messages follow the outbox. `overflowTo` is exclusive. */
    overflowFrom: count,
    overflowTo: count,
    /** An upper bound on the size of those rows. */
    overflowBytes: count,
    failures: list(
      struct({
        handler: nameSchema,
        input: errorSchema,
        message: errorSchema,
        stack: text(MAX_STACK_BYTES),
        atMs: count,
      }),
      MAX_FAILURES,
    ),
    /** When a deleted actor evicts its sessions. */
    evictMs: optional(count),
    /** The due time of the actor's entry in the wake-up index, if it has one. */
    wakeMs: optional(count),
    /** Least recently used first. */
    sessions: list(session, MAX_RESULTS),
    /** The highest ID of an evicted session. */
    evicted: timestampSchema,
    /** The version of the definition that last ran, if it had the `iam` option. */
    iamVersion: optional(count),
    collections: list(struct({ name: nameSchema, id: count, count }), MAX_COLLECTIONS),
    lastCollectionId: count,
    /** No row that a sweep must delete is below this key. Undefined if none is left. */
    sweepFrom: optional(text(4096)),
    /**
     * The queues that have tasks. None is due before `firstMs`, and the actor looks at `wakeMs`. `firstId` is the
     * task that is due then, or 0 if that takes a scan to find.
     */
    taskIndexes: list(
      struct({ name: taskIndexNameSchema, count, firstMs: count, firstId: count, wakeMs: count }),
      MAX_TASK_INDEXES,
    ),
    tasks: count,
    deadLetters: count,
    /** An estimate of the size of both. */
    taskBytes: count,
    lastEvent: count,
    /** The counters at the actor's last deletion. What they had numbered by then is not part of its present life. */
    previousGeneration: added(struct({ lastSequence: count, overflowTo: count, lastEvent: count })),
    /** Present while sessions have rows. See `session-rows.ts`. */
    sessionRows: added(
      struct({
        highest: timestampSchema,
        round: count,
        /** Whether a row is of this round. */
        isUsed: bool,
        /** When the round ends, and the lowest session that its sweep has not seen. */
        endMs: count,
        sweepFrom: timestampSchema,
      }),
    ),
    /**
     * The entries from `first` on are kept, and the rows of those below `swept` are deleted. `bytes` is the size of
     * those from `half` on. See `history.ts`.
     */
    history: added(struct({ swept: count, first: count, half: count, next: count, bytes: count })),
    /** Each entry is an index's ID and an encoded value. `signature` stands for all the IDs. See `indexes.ts`. */
    indexed: added(struct({ signature: nameSchema, entries: list(text(2048), MAX_INDEX_ENTRIES) })),
    /** An earlier record of this key, which was collected, may have had the events up to this one. See `gc-watermarks.ts`. */
    eventWatermark: added(count),
    /** A small effect that is alone in its queue. It has no row, and no entry there. */
    inlineTask: added(task),
    /** It has a part in the counts. See `counts.ts`. */
    isCounted: added(bool),
  }),
)

export type SessionTable = Pick<ActorRecord, 'sessions' | 'evicted'>

export const NEW_RECORD: ActorRecord = {
  state: '',
  stateVersion: 0,
  timers: [],
  outbox: [],
  lastSequence: 0,
  overflowFrom: 0,
  overflowTo: 0,
  overflowBytes: 0,
  failures: [],
  evictMs: undefined,
  wakeMs: undefined,
  iamVersion: undefined,
  sessions: [],
  evicted: NO_TS,
  collections: [],
  lastCollectionId: 0,
  sweepFrom: undefined,
  taskIndexes: [],
  tasks: 0,
  deadLetters: 0,
  taskBytes: 0,
  lastEvent: 0,
  previousGeneration: undefined,
  sessionRows: undefined,
  history: undefined,
  indexed: undefined,
  eventWatermark: undefined,
  inlineTask: undefined,
  isCounted: undefined,
}

/** What a deletion keeps, or leaves to `dropCollections`, `eraseHistory` and `endGeneration`. */
type NotReset =
  | ('sessions' | 'sessionRows' | 'evicted' | 'evictMs' | 'wakeMs' | 'iamVersion')
  | ('outbox' | 'lastSequence' | 'overflowFrom' | 'overflowTo' | 'overflowBytes')
  | ('collections' | 'lastCollectionId' | 'sweepFrom' | 'history')
  | ('taskIndexes' | 'tasks' | 'inlineTask' | 'deadLetters' | 'taskBytes')
  | ('lastEvent' | 'eventWatermark' | 'previousGeneration' | 'isCounted')

/** What a deletion resets. Each field of the record is either here or in `NotReset`. */
export const DELETED: Omit<ActorRecord, NotReset> = {
  state: '',
  stateVersion: 0,
  timers: [],
  failures: [],
  indexed: undefined,
}

export const eventRecord = recordCodec(struct({ name: nameSchema, data: text(MAX_EVENT_BYTES) }))

/** A `HistoryEntry` as JSON. */
export const historyRecord: RecordCodec<string> = recordCodec(text(MAX_ROW_BYTES))

const indexIds = list(text(256), 100_000)

/** The indexes that are complete in a region with this epoch version and end. See `index-state.ts`. */
export interface Built extends Infer<typeof builtRecord> {}
export const builtRecord = recordCodec(
  struct({
    version: count,
    to: text(4096),
    buildVersion: count,
    ids: indexIds,
    /** The region has no entries of other generations, of other regions' actors, or of removed indexes. */
    isSwept: bool,
  }),
)

/** The indexes that the parts of a split share. */
export interface Split extends Infer<typeof splitRecord> {}
export const splitRecord = recordCodec(struct({ version: count, isLeft: bool, ids: indexIds }))

/** The result of a call, unless that `isDropped`. `checksum` covers its handler and input, and for a deferred one its caller. */
export const keyRecord = recordCodec(
  struct({ checksum: nameSchema, result: callResultSchema, atMs: count, isDropped: added(bool) }),
)

/** A row of a collection: its value as JSON text, and the version of the definition that wrote it. */
export const rowRecord = recordCodec(struct({ version: count, json: text(MAX_ROW_BYTES) }))

/** The messages that one handler has sent. */
export const overflowRecord = recordCodec(list(struct<Send>({ ...send, ...extras }), MAX_SENDS))

/** The input of a large message. */
export const messageRecord = recordCodec(struct({ input: resultSchema }))

/** The value of a cursor (a sequence number) and of a header (an epoch version). */
export const numberRecord: RecordCodec<number> = recordCodec(count)

/** Of the texts in an inline task, which every commit of its actor writes again. */
export const INLINE_TASK_LENGTH = 512

export const textLengthOf = ({
  input,
  data,
  error,
  trace = '',
  queue = '',
  worker,
  key = '',
}: Task): number =>
  key.length +
  input.length +
  data.length +
  error.length +
  trace.length +
  queue.length +
  (worker ? worker.name.length + worker.queue.length : 0)

export const sumBytes = (items: readonly { readonly bytes: number }[]): number =>
  items.reduce((sum, { bytes }) => sum + bytes, 0)

/** An upper bound on the size of a record without its state, both encoded and in memory. */
export function recordBytes(record: ActorRecord): number {
  const { timers, outbox, failures, sessions, collections, taskIndexes, sweepFrom = '' } = record
  let bytes =
    256 + sumBytes(outbox) + 128 * (outbox.length + collections.length + taskIndexes.length)
  bytes += 2 * sweepFrom.length
  for (const { name } of taskIndexes) bytes += Math.max(0, name.length - MAX_NAME_LENGTH)
  if (record.inlineTask) bytes += 256 + 3 * textLengthOf(record.inlineTask)
  bytes += failures.length * (256 + 6 * MAX_ERROR_LENGTH + MAX_STACK_BYTES)
  for (const entry of record.indexed?.entries ?? []) bytes += 32 + 2 * entry.length
  for (const { id, repeat, trace = '' } of timers)
    bytes += 128 + 3 * id.length + repeat.length + trace.length
  for (const { results } of sessions) bytes += 128 * (1 + results.length) + sumBytes(results)
  return bytes
}

/** False for an actor that is deleted and has no work left, or has only recorded failed calls. */
export const exists = ({ state, outbox, tasks, deadLetters }: ActorRecord): boolean =>
  state !== '' || outbox.length + tasks + deadLetters > 0

/** Returns undefined unless the actor exists or has an exception to show, or a history that is asked for. */
export function snapshotOf(record: ActorRecord, withHistory = false): ActorSnapshot | undefined {
  const { state, stateVersion, outbox, failures, tasks, deadLetters, lastEvent } = record
  const hasHistory = withHistory && record.history !== undefined
  if (!exists(record) && failures.length === 0 && !hasHistory) return undefined
  const timers = record.timers.map(({ trace: _, ...timer }) => timer)
  const messages = outbox.map(({ to, handler }) => ({ to, handler }))
  const collections = record.collections.map(({ name, count }) => ({ name, count }))
  const lists = { timers, outbox: messages, failures, collections }
  return { state: state || '{}', stateVersion, ...lists, tasks, deadLetters, lastEvent }
}

/** Whether the task, dead letter, message or wait with this number is from before the actor's last deletion. */
export const isBeforeDeletion = ({ previousGeneration }: ActorRecord, number: number): boolean =>
  previousGeneration !== undefined && number <= previousGeneration.lastSequence
