/**
 * A run's journal: the entries from which a replay rebuilds the run, stored in numbered rows. Each entry is encoded as
 * JSON, followed by a newline. A handler usually appends one row. A long entry has several rows to itself, so that a
 * step's value may be as large as a row.
 *
 * Invariants:
 *
 * 1. Rows are numbered from 0 without gaps, and are only appended. A checkpoint or a new run replaces the whole journal,
 *    and a retry changes no row (`superseded-steps.ts`).
 * 2. The first entry is the input. The last row ends with a whole entry, because one commit writes all of an entry's rows.
 * 3. A step starts once, unless a retry supersedes it. The code gets at most one end for that start, and only after it.
 *    The journal itself may have an end for a step that has ended or was stopped, because a handler appends a result
 *    without checking it. `step-table.ts` ignores such an end.
 * 4. A replay never reads past the last row, and the code sees a new entry only once the replay has reached that row.
 *    While a handler applies entries that it has yet to write, `driver.ts` sets the read position to infinity, so that
 *    `Execution.recall` drops the execution if that handler is discarded.
 */

import {
  type ActorId,
  type Collection,
  parseJson,
  type ReadonlyCollection,
  type ResultError,
  stringifyJson,
} from 'plasma-cluster/actors'
import { assert } from '../base/assert.ts'
import type { RecordedInput } from './inputs.ts'
import type { Stored } from './values.ts'

/**
 * The types of steps. One that does not wait is never cancelled. One that sends needs space in the outbox. One that
 * works elsewhere is undetermined after a cancellation.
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

/** What a signal's sender was told. `interrupted` means that a cancellation has reached the handler. */
export type Told = 'value' | 'refused' | 'interrupted'

/** Returns the ID of the signal step that a step handles or replies to. In a journal of Plasma 0.4.0, only a reply's own ID tells that. */
export const signalOf = ({ type, id, answers }: Start): string | undefined =>
  answers ?? (type === 'reply' ? id.replace(/:reply(?=(#\d+)?$)/, '') : undefined)

export interface Start extends RecordedInput {
  readonly entry: 'start'
  readonly id: string
  readonly atMs: number
  readonly type: StepType
  readonly target?: string | undefined
  /** Plasma 0.3.0 wrote this summary instead of `given`. It is read only to list the steps of a run that has ended. */
  readonly input?: unknown
  /** The ID of its effect or request. */
  readonly task?: number
  /** That task has a large input. */
  readonly isLarge?: boolean
  readonly dueMs?: number
  readonly timeoutMs?: number | undefined
  /** It is within `onFailure`, which may have named the steps that it undoes. */
  readonly isCompensation?: true
  readonly undoes?: readonly string[] | undefined
  /** The current try, if the step has got a new key because its request has changed. See `step-keys.ts`. */
  readonly keyTry?: number | undefined
  /** The ID of the signal step, if this step is within the handler of a `flow.answer`, or is its reply. */
  readonly answers?: string | undefined
  /** Only a reply has this. */
  readonly told?: Told | undefined
  /** The message to send if it is stopped. */
  readonly onStop?: ActorId & { readonly handler: string; readonly input?: unknown }
}

export interface End extends Stored {
  readonly entry: 'end'
  readonly id: string
  readonly atMs: number
  readonly error?: ResultError
  /** Of a signal that has a reply. */
  readonly waiter?: number
  /** The effect has refused only in a later attempt, so an earlier one may have done the work. */
  readonly isLaterAttempt?: true
  /** An operator has given this result. */
  readonly isSupplied?: true
}

/** Tells whether a step has certainly done nothing since its latest start. */
export const isCertainRefusal = ({ error, isLaterAttempt }: End): boolean =>
  error !== undefined && !error.isUndetermined && !isLaterAttempt

/** A step that a cancellation has kept from beginning. `isRepeated`: its branch had been thrown that before. */
export interface Refusal {
  readonly id: string
  readonly type: string
  readonly target?: string | undefined
  readonly isRepeated: boolean
}

/** Hashes of the nearest runs that wait for a child, and of the places that they hold meanwhile. */
export interface Lineage {
  readonly ancestors: readonly string[]
  readonly places: readonly string[]
}

export interface Input extends Stored {
  readonly entry: 'input'
  /** Only that of a checkpoint has a time. */
  readonly atMs?: number
  readonly lineage?: Lineage | undefined
}

export type Entry =
  | Input
  | Start
  | End
  /** The code no longer waits for the step, or has given back its place at a limiter. */
  | { readonly entry: 'stop'; readonly id: string; readonly atMs: number }
  /** The step's receiver was asked to end it. */
  | { readonly entry: 'withdraw'; readonly id: string; readonly atMs: number }
  | ({ readonly entry: 'refused'; readonly atMs: number } & Refusal)
  | { readonly entry: 'cancel'; readonly message: string }
  /** Begins the next try. `message` says how the last one had ended. */
  | { readonly entry: 'retried'; atMs: number; message: string; by?: string | undefined }
  /** Written when the run continues. A replay ignores it. */
  | { readonly entry: 'parked'; atMs: number; endedMs: number; message: string }
  /** Written when the run ends, and again for the one that replaces it. */
  | { readonly entry: 'unread'; atMs: number; message: string }

export type JournalRows = ReadonlyCollection<number, string>

const ROW_LENGTH = 8000
const PAGE_ROWS = 32

export const encodeEntry = (entry: Entry): string => `${stringifyJson(entry)}\n`

function decodeEntries(text: string): Entry[] {
  const encodedEntries = text.split('\n').slice(0, -1)
  return encodedEntries.map((encodedEntry) => parseJson(encodedEntry) as Entry)
}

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

/** Undefined while its rows are being loaded. */
export const inputOf = (journal: JournalRows): Input | undefined =>
  new JournalReader().read(journal, 1).next().value?.[0]

export class JournalReader {
  /** The next row. */
  row: number
  /** The characters so far. */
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
