/**
 * The stored formats of durable actors. The main one is the actor's *record*: a single row with its
 * state, timers, outbox, latest sessions and the bookkeeping for its other rows. `keys.ts` lists
 * all rows. Records are immutable in memory, so a change makes a new object.
 */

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
import { NO_TS } from '../../core/flaredb/region/timestamps.ts'
import { timestampSchema } from '../../core/flaredb/region/types.ts'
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
  MAX_SAVED_SIZE_ENTRIES,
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
/** The name of a task index: a result handler, and perhaps `@` and a task queue. */
const taskIndexNameSchema = text(MAX_NAME_LENGTH + 1 + MAX_QUEUE_LENGTH)
export const inputSchema = text(MAX_INPUT_BYTES)
/** A short text: an error message, or the abbreviated input of a handler that failed. */
export const errorSchema = text(MAX_ERROR_LENGTH)
export const actorIdSchema: Schema<ActorId> = struct({
  kind: nameSchema,
  key: text(MAX_ACTOR_KEY_BYTES),
})
/**
 * The outcome of a request or an effect, as text. The `input` of a message or a task has this
 * schema too, because the input of a reply or of a result handler is such an outcome.
 */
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
/** A message, a request or a reply that has no sequence number yet. */
export interface Send extends Traced {
  readonly to: ActorId
  /** Empty for a reply. Its input is then the outcome of the request. */
  readonly handler: string
  readonly input: string
  /** The ID of the requester's task in a request or a reply, and 0 in a plain message. */
  readonly task: number
  /** An upper bound on the message's size in the record. */
  readonly bytes: number
  /** The row that holds a large input, in which case `input` is empty. See `large-messages.ts`. */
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
  /** The position of the session's latest applied call. See `order.ts`. */
  last: added(count),
})

/**
 * A session that has left its actor's record, and the round in which it did. A *round* is a period
 * of `resultsMs`, at whose end the rows of earlier rounds are deleted. See `session-rows.ts`.
 */
export const sessionRecord = recordCodec(struct({ session, round: count }))

/** Work that an actor has yet to finish, or a dead letter. See `tasks.ts`. */
export interface Task extends Infer<typeof task> {}
const task = traced(
  {
    id: count,
    /** An `effect` or a `request` waits for its outcome, and then becomes a `result`. */
    type: oneOf('effect', 'request', 'result', 'message', 'timer'),
    /**
     * The handler that will run. For an effect this is the result handler, which also identifies
     * the effect.
     */
    handler: nameSchema,
    /** The input of the effect, or else of the handler. */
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
    /** When the next attempt is due, or when the request times out. */
    dueMs: optional(count),
    /**
     * `count` is how many attempts of the effect threw or timed out, and `last` is the attempt
     * number of the latest such failure. Attempts that were lost, as in a crash, are not counted.
     */
    failed: added(struct({ count, last: count })),
  },
  {
    /** The task queue that the handler has chosen instead of the effect's own. */
    queue: added(queueSchema),
    /** The lease of the attempt that a worker holds, until the attempt has ended. */
    worker: added(
      struct({
        name: text(MAX_WORKER_BYTES),
        queue: queueSchema,
        startedMs: count,
        deadlineMs: count,
        renewedMs: count,
        /**
         * True while the worker finishes other attempts before it begins this one. That happens to
         * a *suspect*: a task that may have crashed its previous worker, and so must run alone.
         */
        isWaiting: added(bool),
      }),
    ),
    /** If set, the effect's idempotency key is derived from this text instead of the task's ID. */
    key: added(text(MAX_EFFECT_KEY_BYTES)),
    /**
     * How many attempts in a row, before the latest, were lost with their workers. See
     * `lost-attempts.ts`.
     */
    lost: added(count),
    /**
     * The ID of an earlier effect whose saved values this effect continues, and under which it
     * stores its own. See `saved.ts`. It needs the cluster version of 0.6.
     */
    resumes: added(count),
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
    /**
     * The unacknowledged messages. Calls and timers may fill only half of the outbox, so that the
     * handlers of incoming messages still have space to send. See `outbox.ts`.
     */
    outbox: list(outboxMessage, 2 * MAX_SENDS),
    /**
     * The last number that was given to a message, a task, a wait or a deferred request. They share
     * this counter.
     */
    lastSequence: count,
    /**
     * The numbers of the overflow rows, whose messages follow the outbox. `overflowTo` is
     * exclusive.
     */
    overflowFrom: count,
    overflowTo: count,
    /** An upper bound on the size of the overflow rows. */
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
     * The task indexes that have tasks. No task of an index is due before `firstMs`, and the actor
     * next looks at the index at `wakeMs`. `firstId` is the task that is due at `firstMs`, or 0 if
     * finding the first task takes a scan.
     */
    taskIndexes: list(
      struct({ name: taskIndexNameSchema, count, firstMs: count, firstId: count, wakeMs: count }),
      MAX_TASK_INDEXES,
    ),
    tasks: count,
    deadLetters: count,
    /** An estimate of the size of the tasks and dead letters together. */
    taskBytes: count,
    lastEvent: count,
    /**
     * The counters at the actor's last deletion. Whatever is numbered up to them belongs to a
     * previous generation. See `deletion.ts`.
     */
    previousGeneration: added(struct({ lastSequence: count, overflowTo: count, lastEvent: count })),
    /** Present while sessions have rows. See `session-rows.ts`. */
    sessionRows: added(
      struct({
        highest: timestampSchema,
        round: count,
        /** Whether a row was written in this round. */
        isUsed: bool,
        /** When the round ends, and the lowest session that its sweep has not seen. */
        endMs: count,
        sweepFrom: timestampSchema,
      }),
    ),
    /**
     * The numbers of the history's entries. Those from `first` to just below `next` are kept, and
     * the rows of those below `swept` are deleted. The newer half of the kept entries begins at
     * `half`, and has the size `bytes`. When it is full, the older half is dropped. See
     * `history.ts`.
     */
    history: added(struct({ swept: count, first: count, half: count, next: count, bytes: count })),
    /**
     * Each entry is an index's ID and an encoded value. `signature` stands for all the IDs. See
     * `indexes.ts`.
     */
    indexed: added(struct({ signature: nameSchema, entries: list(text(2048), MAX_INDEX_ENTRIES) })),
    /**
     * An upper bound on the event numbers that this key used before garbage collection removed its
     * events or its record. New events get higher numbers, so that none is used twice. See
     * `gc-watermarks.ts`.
     */
    eventWatermark: added(count),
    /**
     * A small effect that is alone in its task index. It has neither a row nor an entry in that
     * index.
     */
    inlineTask: added(task),
    /** True if the region's counts include this record. See `counts.ts`. */
    isCounted: added(bool),
    /**
     * The number and size of each effect's saved values. The effect that saved last is at the end.
     * See `saved.ts`.
     */
    savedSizes: added(list(struct({ task: count, count, bytes: count }), MAX_SAVED_SIZE_ENTRIES)),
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
  savedSizes: undefined,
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
  savedSizes: undefined,
}

export const eventRecord = recordCodec(struct({ name: nameSchema, data: text(MAX_EVENT_BYTES) }))

/** A `HistoryEntry` as JSON. */
export const historyRecord: RecordCodec<string> = recordCodec(text(MAX_ROW_BYTES))

const indexIds = list(text(256), 100_000)

/**
 * The indexes that are complete in a region with this epoch version and end. See `index-state.ts`.
 */
export interface Built extends Infer<typeof builtRecord> {}
export const builtRecord = recordCodec(
  struct({
    version: count,
    to: text(4096),
    buildVersion: count,
    ids: indexIds,
    /**
     * True if the region has no entries of other build versions, of other regions' actors, or of
     * removed indexes.
     */
    isSwept: bool,
  }),
)

/** The indexes that the parts of a split share. */
export interface Split extends Infer<typeof splitRecord> {}
export const splitRecord = recordCodec(struct({ version: count, isLeft: bool, ids: indexIds }))

/**
 * A call's result in a row of its own (`result-rows.ts`). The name comes from calls with an
 * idempotency key, but large and deferred replies use this format too. With `isDropped`, the row
 * only tells that the call has run. `checksum` covers the call's handler and input, and for a
 * deferred call also its caller.
 */
export const keyRecord = recordCodec(
  struct({ checksum: nameSchema, result: callResultSchema, atMs: count, isDropped: added(bool) }),
)

/**
 * A row of a collection: its value as JSON text, and the version of the definition that wrote it.
 */
export const rowRecord = recordCodec(struct({ version: count, json: text(MAX_ROW_BYTES) }))

/** An overflow row: the messages of one handler that did not fit in the outbox. */
export const overflowRecord = recordCodec(list(struct<Send>({ ...send, ...extras }), MAX_SENDS))

/** The input of a large message. */
export const messageRecord = recordCodec(struct({ input: resultSchema }))

/** The value of a cursor (a sequence number) and of a header (an epoch version). */
export const numberRecord: RecordCodec<number> = recordCodec(count)

/**
 * The total length of the texts in an inline task. It is small, because every commit of the actor
 * writes them again.
 */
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
  bytes += 2 * sweepFrom.length + 64 * (record.savedSizes?.length ?? 0)
  for (const { name } of taskIndexes) bytes += Math.max(0, name.length - MAX_NAME_LENGTH)
  if (record.inlineTask) bytes += 256 + 3 * textLengthOf(record.inlineTask)
  bytes += failures.length * (256 + 6 * MAX_ERROR_LENGTH + MAX_STACK_BYTES)
  for (const entry of record.indexed?.entries ?? []) bytes += 32 + 2 * entry.length
  for (const { id, repeat, trace = '' } of timers)
    bytes += 128 + 3 * id.length + repeat.length + trace.length
  for (const { results } of sessions) bytes += 128 * (1 + results.length) + sumBytes(results)
  return bytes
}

/**
 * Tells whether an actor has a state or unfinished work. A deleted actor, or one whose calls have
 * all failed, can have a record without existing.
 */
export const exists = ({ state, outbox, tasks, deadLetters }: ActorRecord): boolean =>
  state !== '' || outbox.length + tasks + deadLetters > 0

/**
 * Returns what `inspect` shows, or undefined if the actor does not exist and has neither an
 * exception nor a requested history to show.
 */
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

/**
 * Whether the task, dead letter, message or wait with this number is from before the actor's last
 * deletion.
 */
export const isBeforeDeletion = ({ previousGeneration }: ActorRecord, number: number): boolean =>
  previousGeneration !== undefined && number <= previousGeneration.lastSequence
