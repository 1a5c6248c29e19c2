/** The limits of durable actors. Together they keep an actor's record below 1 MiB, and a commit within a log entry. */

const KIB = 1024
const MIB = 1024 * KIB

/** Kinds, handlers and timers. */
export const MAX_NAME_LENGTH = 63
/** The name of a queue of workers. */
export const MAX_QUEUE_LENGTH = 128
export const MAX_WORKER_BYTES = 128
export const MAX_ACTOR_KEY_BYTES = 512
/** Of calls, messages and effects, as JSON text. */
export const MAX_INPUT_BYTES = MIB
export const MAX_REPLY_BYTES = MIB
/** A larger value never enters a record. */
export const SMALL_VALUE_BYTES = 64 * KIB
/** The input of a larger message has a row of its own, because every commit rewrites its sender's record. */
export const INLINE_MESSAGE_BYTES = 4 * KIB
/** Those rows, for the messages in half of an outbox. */
export const MAX_STORED_MESSAGE_BYTES = 16 * MIB
/** What a handler attaches to an effect or a request, and the data of an `ApplicationError`. */
export const MAX_DATA_BYTES = 16 * KIB
/** What a result adds to its value: that data, and its other fields. */
export const RESULT_EXTRA_BYTES = 32 * KIB
export const MAX_EVENT_BYTES = 64 * KIB
export const MAX_IDEMPOTENCY_KEY_BYTES = 256
/** What a handler calls the work of an effect. */
export const MAX_EFFECT_KEY_BYTES = 2 * KIB
export const MAX_PRINCIPAL_BYTES = 2048
/** An end user's claims as JSON text. */
export const MAX_CLAIMS_BYTES = 12 * KIB
/** A broadcast, or a chunk of an effect. */
export const MAX_BROADCAST_BYTES = 64 * KIB
/** The broadcasts of one handler. */
export const MAX_HANDLER_BROADCAST_BYTES = MIB
/** The latest chunks of one attempt. */
export const MAX_STREAM_BYTES = 512 * KIB
/** What one effect may save. The bytes are those of the names, and of the values as JSON text. */
export const MAX_SAVED_VALUES = 1000
export const MAX_SAVED_BYTES = 1_000_000
export const MAX_SAVED_NAME_BYTES = 200
export const MAX_STATE_BYTES = 256 * KIB
/** Pending timers per actor. */
export const MAX_TIMERS = 256
export const MAX_TIMER_ID_BYTES = 256
/** A time zone and a cron expression. */
export const MAX_REPEAT_BYTES = 128
/** 100 years. */
export const MAX_TIMER_DELAY_MS = 100 * 365 * 24 * 60 * 60 * 1000
/** The messages that one handler may send, which is half of an outbox. */
export const MAX_SENDS = 1024
export const MAX_SEND_BYTES = 192 * KIB
/** The failures that an actor keeps, and the characters of their inputs and of error messages. */
export const MAX_FAILURES = 8
export const MAX_ERROR_LENGTH = 500
export const MAX_STACK_BYTES = 1500
/** The result handlers of one actor that have effects, once for each queue that it has chosen, and one for its other tasks. */
export const MAX_TASK_INDEXES = 64
/** How long events, and the results of calls with an idempotency key, are kept. */
export const RETENTION_MS = 24 * 60 * 60 * 1000
/** How long any other large reply is kept for retries. */
export const LARGE_REPLY_MS = 20 * 60 * 1000

/** Per actor. */
export const MAX_COLLECTIONS = 32
export const MAX_ROW_KEY_BYTES = 512
/** A row's value as JSON text. */
export const MAX_ROW_BYTES = MIB
/** What one handler may touch in its collections, tasks, events and large values. Keys count as bytes too. */
export const ROW_LIMITS = {
  read: { rows: 10_000, bytes: 4 * MIB },
  write: { rows: 2048, bytes: 2 * MIB + 256 * KIB },
} as const
/** What the ID of a wait has at most. */
export const MAX_WAIT_LENGTH = 24
/** How often a handler is run in order to find out which rows it needs. */
export const MAX_RUNS = 256

/** A client replaces its session after this long, well before an actor without a record refuses it. */
export const SESSION_MS = 5 * 60 * 1000
/** Results that an actor keeps for retries: of one session, and of all. */
export const MAX_SESSION_RESULTS = 256
export const MAX_RESULTS = 2048

/** Those that a call names as being before it. */
export const MAX_EARLIER_CALLS = 256
export const MAX_CALLS_PER_REQUEST = 48
/** The replies to one request must fit in a frame, so they end with the one that reaches this size. */
export const RESPONSE_BYTES = 2 * MIB
export const MAX_DELIVERIES_PER_REQUEST = 128
export const MAX_MESSAGES_PER_DELIVERY = 64
/** A request, or a delivery, ends with the item that reaches this size. */
export const REQUEST_BYTES = 128 * KIB

/** The limits that tests and the simulator lower. Only those of end users may be raised. */
export interface DurableLimits {
  /** The actors in memory, per thread. */
  readonly cacheBytes: number
  /** The rows of one actor in memory. */
  readonly rowCacheBytes: number
  /** An actor leaves the cache when it has not been used for this long. */
  readonly idleMs: number
  /** Calls and messages that wait for their turn, per thread and per actor. */
  readonly threadMailboxBytes: number
  readonly actorMailboxBytes: number
  /** Messages that are being delivered, per region. */
  readonly deliveryBytes: number
  /** The handlers that one input runs, however little time they take. */
  readonly sliceHandlers: number
  /** The rows of one scan. */
  readonly pageRows: number
  /** The stored replies of one session, and about those of all in an actor's record. */
  readonly sessionBytes: number
  /** The sessions that an actor keeps in its record, besides the latest. */
  readonly inlineSessionBytes: number
  /** Of a kind without the `history` option. */
  readonly keepsHistory: boolean
  /** A session that has left the record, or whose actor is deleted, is kept for at least this long. */
  readonly resultsMs: number
  /** The interval of a region's collection, and for how long a record must be unchanged before that deletes it. */
  readonly collectMs: number
  /** Replaces `RETENTION_MS` as the lifetime of rows. */
  readonly retentionMs?: number
  /** Calls and timers may fill an outbox up to this many messages, and messages up to twice as many. */
  readonly outboxMessages: number
  /** The overflow rows of one actor. */
  readonly overflowBytes: number
  /** While an actor's tasks and dead letters exceed this, its messages and timers that throw must wait. */
  readonly taskBytes: number
  /** The latest events of one actor. */
  readonly keptEvents: number
  /** Per thread: the connections, watches and streams of clients, and as much again for what is pushed to them. */
  readonly subscriptionBytes: number
  /** An effect is started again, and a connection ends, if its thread has not reported on it for this long. */
  readonly leaseMs: number
  /** A wait is withdrawn if no client has followed it for this long, which is enough to reconnect. */
  readonly waitGraceMs: number
  /** The delay before an actor tries its messages and timers again. It grows to ten times as much. */
  readonly retryMs: number
  /** Work without code waits this long, in order, because a deployment may be in progress. It then becomes a dead letter. */
  readonly codeWaitMs: number
  /** After a split, the left part keeps the entries of the right part's actors for this long. */
  readonly sharedEntriesMs: number
  /** Per end user and thread: the milliseconds of each second in which its requests may run. */
  readonly userMsPerSecond: number
  /** Per end user and thread: the results that may be stored within the time for which they are kept. */
  readonly userStoredBytes: number
}

/** The longest time for which the parts of a split share their indexes. */
export const SPLIT_ROW_MS = 10 * 60 * 1000

export const splitRowMsOf = (retentionMs = RETENTION_MS): number =>
  Math.min(SPLIT_ROW_MS, retentionMs)

/** For tests: the limits under which all that finished work leaves is gone after a few times `retentionMs`. */
export const withRetention = (retentionMs: number): Partial<DurableLimits> => ({
  retentionMs,
  resultsMs: retentionMs,
  collectMs: retentionMs,
  sharedEntriesMs: splitRowMsOf(retentionMs) / 2,
})

export const DURABLE_LIMITS: DurableLimits = {
  cacheBytes: 64 * MIB,
  rowCacheBytes: 32 * MIB,
  idleMs: 60_000,
  threadMailboxBytes: 32 * MIB,
  actorMailboxBytes: MIB,
  deliveryBytes: 2 * MIB,
  sliceHandlers: 512,
  pageRows: 1024,
  sessionBytes: 128 * KIB,
  inlineSessionBytes: 48,
  keepsHistory: false,
  resultsMs: 10 * 60 * 1000,
  collectMs: 6 * 60 * 60 * 1000,
  outboxMessages: MAX_SENDS,
  overflowBytes: 64 * MIB,
  taskBytes: 64 * MIB,
  keptEvents: 10_000,
  sharedEntriesMs: SPLIT_ROW_MS / 2,
  subscriptionBytes: 64 * MIB,
  leaseMs: 10_000,
  waitGraceMs: 15_000,
  retryMs: 1000,
  codeWaitMs: 30_000,
  userMsPerSecond: 250,
  userStoredBytes: 16 * MIB,
}

const NON_ASCII = /[^\0-\x7f]/

/** The size of a well-formed string in UTF-8. */
export function utf8Length(text: string): number {
  if (!NON_ASCII.test(text)) return text.length
  let bytes = 0
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i)
    const isSurrogate = unit >= 0xd800 && unit <= 0xdfff
    bytes += unit < 0x80 ? 1 : unit < 0x800 || isSurrogate ? 2 : 3
  }
  return bytes
}

/** Returns an error message if `text` is larger than `maxBytes`. `what` is its subject. */
export function checkSize(what: string, text: string, maxBytes: number): string | undefined {
  if (3 * text.length <= maxBytes) return undefined
  const bytes = utf8Length(text)
  return bytes > maxBytes ? `${what} has ${bytes} bytes; the limit is ${maxBytes}` : undefined
}

/** Shortens a text to `MAX_ERROR_LENGTH` characters. */
export const abbreviate = (text: string, length = MAX_ERROR_LENGTH): string =>
  (text.length > length ? `${text.slice(0, length - 1)}…` : text).toWellFormed()

/** Of one kind, and the entries of one actor in all of them. */
export const MAX_INDEXES = 16
export const MAX_INDEX_ENTRIES = 64
/** The JSON text of the values in one entry of a history. */
export const HISTORY_VALUE_BYTES = 8 * KIB
