/**
 * A run's journal: the entries from which a replay rebuilds the run, stored in numbered rows. Each
 * entry is encoded as JSON, followed by a newline. A handler usually appends one row. A long entry
 * has several rows to itself, so that a step's value may be as large as a row.
 *
 * Invariants:
 *
 * 1. Rows are numbered from 0 without gaps, and are only appended. A checkpoint or a new run
 *    replaces the whole journal, and a retry changes no row (`superseded-steps.ts`).
 * 2. The first entry is the input. The last row ends with a whole entry, because one commit writes
 *    all of an entry's rows.
 * 3. A step starts once, unless a retry supersedes it. The code gets at most one end for that
 *    start, and only after it. The journal itself may have an end for a step that has ended or was
 *    stopped, because a handler appends a result without checking it. `step-table.ts` ignores such
 *    an end.
 * 4. A replay never reads past the last row, and the code sees a new entry only once the replay has
 *    reached that row. While a handler applies entries that it has yet to write, `driver.ts` sets
 *    the read position to infinity, so that `Execution.recall` drops the execution if that handler
 *    is discarded.
 */

import {
  type ActorId,
  type Collection,
  parseJson,
  type ReadonlyCollection,
  type ResultError,
  stringifyJson,
} from 'plasma-cluster/actors'
import { assert } from '../../base/assert.ts'
import type { RecordedInput } from './inputs.ts'
import type { Stored } from './values.ts'

/**
 * The types of steps, with their properties:
 *
 * - `waits`: the step does not end at once, so a cancellation can interrupt it after it has begun.
 * - `sends`: the step needs space in the actor's outbox to begin.
 * - `worksElsewhere`: the step's work happens outside the run, so its outcome is undetermined if
 *   the run abandons it.
 */
export const STEP_TYPES = {
  run: { waits: true, sends: false, worksElsewhere: true },
  request: { waits: true, sends: true, worksElsewhere: true },
  child: { waits: true, sends: true, worksElsewhere: true },
  result: { waits: true, sends: true, worksElsewhere: false },
  limit: { waits: true, sends: true, worksElsewhere: false },
  sleep: { waits: true, sends: false, worksElsewhere: false },
  signal: { waits: true, sends: false, worksElsewhere: false },
  send: { waits: false, sends: true, worksElsewhere: false },
  reply: { waits: false, sends: true, worksElsewhere: false },
  now: { waits: false, sends: false, worksElsewhere: false },
  unread: { waits: false, sends: false, worksElsewhere: false },
  random: { waits: false, sends: false, worksElsewhere: false },
  race: { waits: false, sends: false, worksElsewhere: false },
  changed: { waits: false, sends: false, worksElsewhere: false },
} as const

export type StepType = keyof typeof STEP_TYPES

/** Whether a step does something outside the run. */
export const isWork = ({ type }: { readonly type: StepType }): boolean =>
  STEP_TYPES[type].worksElsewhere || type === 'send'

/** Tells whether a step has an idempotency key, which makes it safe to repeat. */
export const hasKey = ({ type }: { readonly type: StepType }): boolean =>
  type === 'run' || type === 'child'

/**
 * What a signal's sender was told. `interrupted` means that a cancellation has reached the handler.
 */
export type Told = 'value' | 'refused' | 'interrupted'

/**
 * Returns the ID of the signal step that a step handles or replies to. In a journal of Plasma
 * 0.4.0, only a reply's own ID tells that.
 */
export const signalOf = ({ type, id, answers }: Start): string | undefined =>
  answers ?? (type === 'reply' ? id.replace(/:reply(?=(#\d+)?$)/, '') : undefined)

/** The entry that records that a step has begun. */
export interface Start extends RecordedInput {
  readonly entry: 'start'
  readonly id: string
  readonly atMs: number
  readonly type: StepType
  readonly target?: string | undefined
  /**
   * Plasma 0.3.0 wrote this summary instead of `given`. It is read only to list the steps of a run
   * that has ended.
   */
  readonly input?: unknown
  /** The task ID of the step's effect or request. */
  readonly task?: number
  /**
   * True if the effect has a large input, so that one handler or query must not read many such
   * tasks.
   */
  readonly isLarge?: boolean
  readonly dueMs?: number
  readonly timeoutMs?: number | undefined
  /** True if the step runs within an `onFailure` branch. */
  readonly isCompensation?: true
  /** The names of the steps that this compensation undoes, if `onFailure` was given any. */
  readonly undoes?: readonly string[] | undefined
  /**
   * The retry number at this start, if the step got a new idempotency key because its request had
   * changed. See `step-keys.ts`.
   */
  readonly keyTry?: number | undefined
  /**
   * The ID of the signal step, if this step is within the handler of a `flow.answer`, or is its
   * reply.
   */
  readonly answers?: string | undefined
  /** What the signal's sender was told. Only a `reply` step has this field. */
  readonly told?: Told | undefined
  /** The message to send when the step is stopped. A `limit` step releases its permit this way. */
  readonly onStop?: ActorId & { readonly handler: string; readonly input?: unknown }
}

/** The entry that records a step's value or error. */
export interface End extends Stored {
  readonly entry: 'end'
  readonly id: string
  readonly atMs: number
  readonly error?: ResultError
  /**
   * The key of the sender's row in `waiters`, if the step took a signal whose sender waits for a
   * reply.
   */
  readonly waiter?: number
  /** The effect has refused only in a later attempt, so an earlier one may have done the work. */
  readonly isLaterAttempt?: true
  /** An operator has given this result. */
  readonly isSupplied?: true
}

/** Tells whether a step has certainly done nothing since its latest start. */
export const isCertainRefusal = ({ error, isLaterAttempt }: End): boolean =>
  error !== undefined && !error.isUndetermined && !isLaterAttempt

/**
 * Tells whether an effect has ended by its own decision, with a value or an `ApplicationError`. Any
 * other end has interrupted it, so its saved values are kept for a retry of the run.
 */
export const endsEffect = ({ error }: { readonly error?: ResultError | undefined }): boolean =>
  error === undefined || error.code !== undefined

/** A step that did not begin because its branch was cancelled. */
export interface Refusal {
  readonly id: string
  readonly type: string
  readonly target?: string | undefined
  /** True if the branch had already been thrown its cancellation before this step. */
  readonly isRepeated: boolean
}

/**
 * What a child knows about the runs that wait for it. `commands.ts` uses this to detect deadlocks.
 */
export interface Lineage {
  /** Hashes of the actor IDs of the child's nearest ancestors. */
  readonly ancestors: readonly string[]
  /**
   * Hashes of the actor IDs of the limiters at which those ancestors hold permits while they wait.
   */
  readonly places: readonly string[]
}

export interface Input extends Stored {
  readonly entry: 'input'
  /** The time of the checkpoint that began this round. The run's first input has no time. */
  readonly atMs?: number
  readonly lineage?: Lineage | undefined
}

export type Entry =
  | Input
  | Start
  | End
  /** The code no longer waits for the step, or has released the step's permit at a limiter. */
  | { readonly entry: 'stop'; readonly id: string; readonly atMs: number }
  /** The step's receiver was asked to end it. */
  | { readonly entry: 'withdraw'; readonly id: string; readonly atMs: number }
  | ({ readonly entry: 'refused'; readonly atMs: number } & Refusal)
  | { readonly entry: 'cancel'; readonly message: string }
  /**
   * A retry begins here, and raises the retry number by one. `message` says how the run had ended
   * or why it was parked.
   */
  | { readonly entry: 'retried'; atMs: number; message: string; by?: string | undefined }
  /**
   * The run was parked from `atMs` to `endedMs`. This note is written when the run continues, and a
   * replay ignores it.
   */
  | { readonly entry: 'parked'; atMs: number; endedMs: number; message: string }
  /**
   * A run has ended with unread signals. This note is written to its journal, and to the journal of
   * the key's next run.
   */
  | { readonly entry: 'unread'; atMs: number; message: string }

export type JournalRows = ReadonlyCollection<number, string>

const ROW_LENGTH = 8000
const PAGE_ROWS = 32

export const encodeEntry = (entry: Entry): string => `${stringifyJson(entry)}\n`

function decodeEntries(text: string): Entry[] {
  const encodedEntries = text.split('\n').slice(0, -1)
  return encodedEntries.map((encodedEntry) => parseJson(encodedEntry) as Entry)
}

/**
 * Appends entries in new rows. Short entries share a row, and a long entry is split over rows of
 * its own.
 */
export function append(
  journal: Collection<number, string>,
  encodedEntries: readonly string[],
): void {
  const texts = ['']
  for (const encodedEntry of encodedEntries) {
    assert(encodedEntry.endsWith('\n'), 'only whole entries are appended')
    const last = texts.pop() ?? ''
    texts.push(
      ...(last.length + encodedEntry.length <= ROW_LENGTH
        ? [last + encodedEntry]
        : [last, encodedEntry]),
    )
  }
  for (const text of texts) {
    for (let at = 0; at < text.length; at += ROW_LENGTH)
      journal.put(journal.count(), text.slice(at, at + ROW_LENGTH))
  }
}

/**
 * Returns the journal's input entry, or undefined if the journal is empty or the entry's rows are
 * not loaded.
 */
export const inputOf = (journal: JournalRows): Input | undefined =>
  new JournalReader().read(journal, 1).next().value?.[0]

export class JournalReader {
  /** The number of the next row to read. */
  row: number
  /** The number of characters read so far. */
  length = 0
  #partial = ''

  constructor(row = 0) {
    this.row = row
  }

  /** Yields the entries of each further row, until the journal ends or a row is not in memory. */
  *read(journal: JournalRows, firstRows = PAGE_ROWS): Generator<Entry[]> {
    for (let limit = firstRows; this.row < journal.count(); limit = PAGE_ROWS) {
      const rows = journal.range({ from: this.row, limit })
      for (const { key, value } of rows) {
        assert(key === this.row, "the journal's rows have no gaps")
        const text = this.#partial + value
        this.row++
        this.length += value.length
        this.#partial = text.endsWith('\n') ? '' : text
        if (this.#partial === '') yield decodeEntries(text)
        else assert(this.row < journal.count(), 'the journal ends with a whole entry')
      }
      if (rows.length < limit) return
    }
  }
}
