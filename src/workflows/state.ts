/**
 * Defines what the actor of a workflow run stores: its state, its collections, and the tickets that identify its steps'
 * results. `journal.ts` defines the journal's entries.
 *
 * A *round* is the part of a run from its start or a checkpoint to the next checkpoint or its end. Each round has its
 * own journal, and a stored string named `journal` holds the round's ID. The *retry number*, stored as `tries`, counts
 * how often the round has been retried (`retry.ts`).
 */

import {
  type ActorId,
  collection,
  type DurableContext,
  type QueryContext,
  type Requester,
  type ResultError,
  z,
} from 'plasma-cluster/actors'
import type { RunEnd, RunError, RunRetryOptions } from './status.ts'
import type { Stored } from './values.ts'

/**
 * The request with which a parent waits for its child, together with the IDs of the parent's run, round (`journal`) and
 * step.
 */
export interface Owner extends Requester {
  readonly run: string
  readonly journal: string
  readonly step: string
  /** The parent's retry number when it sent the request. */
  readonly tries?: number | undefined
}

/** The stored form of what a step waits for. `shown-waits.ts` encodes and decodes it. */
export type EncodedWait = [
  type: string,
  detail?: string | number,
  queue?: string | null,
  task?: number,
]

/**
 * The state of a run. Some stored keys are easy to confuse:
 *
 * - `id` is the run's ID, and `journal` is the current round's ID.
 * - `tries` is the round's retry number, `retries` counts the repeated attempts of effects, and `retry` is the position
 *   of a review that repeats faulted steps (`faults.ts`).
 * - `waitingFor`, `sinceMs` and `awaited` are parallel arrays that describe the first steps in progress. `steps` and
 *   `indexed` override the values that the index `step` derives from those arrays (`shown-waits.ts`).
 * - `heldBy` lists the oldest permit holders of each stalled limiter that the run waits for.
 */
const storedState = z.object({
  status: z.enum(['none', 'running', 'parked', 'completed', 'failed', 'cancelled']).default('none'),
  /** Empty for a run of Plasma 0.3.0. */
  id: z.string().default(''),
  /** Names the round. It changes at each checkpoint, so that a late result cannot end a new step with the same ID. The steps' keys follow from it. */
  journal: z.string().default(''),
  /** A hash of what its start was named by, if anything. */
  origin: z.string().optional(),
  /** How often this round has been retried. */
  tries: z.int().optional(),
  /** A retry that waits until the journal is read. */
  planning: z
    .custom<{ options: RunRetryOptions; by?: string | undefined; requester: Requester }>()
    .optional(),
  /** True if Plasma 0.3.0 began the run. `runState` accepts such a run only after it has ended. */
  isLegacy: z.boolean().optional(),
  /** Of a child: the step that has started it. */
  owner: z.custom<Owner>().optional(),
  waitingFor: z.custom<string[]>().default(() => []),
  /** When each of those steps has begun. */
  sinceMs: z.custom<number[]>().optional(),
  /** What each of them waits for. */
  awaited: z.custom<EncodedWait[]>().optional(),
  /** By the names of the limiters that have stopped giving out places. */
  heldBy: z.custom<Record<string, ActorId[]>>().optional(),
  /** The values of the index `step`, if those are not all the steps in progress. */
  steps: z.custom<[name: string, sinceMs: number][]>().optional(),
  /** The values that it has instead, and when the timer `index` brings it up to date. */
  indexed: z.custom<{ steps: [name: string, sinceMs: number][]; untilMs: number }>().optional(),
  /** The attempts of its effects that were repeated. */
  retries: z.int().optional(),
  /** The longest of its effects, if that took a second or more. */
  slowest: z.object({ step: z.string(), ms: z.number() }).optional(),
  /** As `Stored.given`. */
  view: z.unknown().optional(),
  value: z.unknown().optional(),
  /** The value is in the collection `result` instead. */
  isValueLarge: z.boolean().optional(),
  error: z.custom<RunError>().optional(),
  startedMs: z.number().optional(),
  startedBy: z.string().optional(),
  parkedMs: z.number().optional(),
  endedMs: z.number().optional(),
  /** Of its first input after the schema, and as it was sent if that differs. */
  inputHash: z.string().optional(),
  givenHash: z.string().optional(),
  isCancelled: z.boolean().optional(),
  /** The message of a cancellation by force. */
  forced: z.string().optional(),
  /** Of a replay that takes several handlers: its position, and how often it was evicted. */
  replay: z.object({ row: z.int(), losses: z.int() }).optional(),
  /** The faults from this task on are to be tried again. `isForced`: also those that need other code. */
  retry: z.object({ from: z.int(), isForced: z.boolean() }).optional(),
  /** When the timer `retry-parked` is due. */
  reviewMs: z.number().optional(),
  lastSignal: z.int().default(0),
  /** By signal name, the number up to which a retry has discarded the signals that were reported as unanswered. */
  discardedUpTo: z.record(z.string(), z.int()).optional(),
  /** The number of signals that no step has taken, by name, and their size. */
  unread: z.record(z.string(), z.int()).optional(),
  unreadBytes: z.int().optional(),
  /** When the last one has arrived, if no run has started. */
  signalledMs: z.number().optional(),
})
export type RunState = z.output<typeof storedState>

/**
 * The schema of a run's state. It refuses an unfinished run that Plasma 0.3.0 began, because cancellation and children
 * had other rules in that release, so a replay would misread the journal. No handler or timer runs on a state that its
 * schema refuses, and a deployment's check reports that state.
 */
export const runState = storedState.refine(
  (state) => !(state.isLegacy && isLive(state)),
  'Plasma 0.3.0 began this run; let it finish or cancel it under a deployment built with Plasma 0.4.0, or delete it',
)

/** Converts a state of version 1, which Plasma 0.3.0 wrote. A key that has only received signals has no run to mark. */
export const migrateState = (state: { readonly status: string }): object =>
  state.status === 'none' ? state : { ...state, isLegacy: true }

export interface StoredSignal extends Stored {
  readonly atMs: number
  /** The key of the sender's row in `waiters`, if the sender waits for a reply. */
  readonly waiter?: number
}

/** A caller or an actor to which the run owes a reply. */
export interface Waiter extends Requester {
  /** The ID of the awaited run. A newer run may have taken the actor's key since. */
  readonly run?: string
  readonly isUser?: true
  /** True if the waiter wants the reply to a signal, and not the run's result. */
  readonly isSignal?: true
}

/** A failure of a step that the workflow's code does not get, such as a bug or an outage. See `faults.ts`. */
export interface Fault {
  readonly step: string
  readonly error: ResultError
  readonly retries: number
  /** The idempotency key of the step's effect. */
  readonly key?: string | undefined
  /** The time at which the step was begun again. It is set only while that repetition has no result. */
  readonly repeatedMs?: number
  /**
   * The number of failed attempts that count towards the effect's limit. It is set only if the effect was given up for
   * ending its workers.
   */
  readonly failures?: number | undefined
  /**
   * The deployment that began the step. Under any other deployment, the next review repeats the step regardless of
   * `dueMs`.
   */
  readonly deployment?: number | undefined
  /** The time at which the same deployment repeats the step. Undefined if the same code would only do more harm. */
  readonly dueMs?: number | undefined
}

export type EndedRun = Pick<
  RunState,
  'id' | 'status' | 'value' | 'isValueLarge' | 'error' | 'startedMs'
>

/** The stored form of a step that a retry has superseded. `superseded-steps.ts` encodes and decodes it. */
export type EncodedSupersededStep = [
  id: string,
  retryNumber: number,
  keyRetryNumber: number,
  isKeyConfirmed?: true,
]

/**
 * The collections of a run. `signals` holds the unread signals, `result` a value that is too large for the state,
 * `earlier` the outcomes of the key's previous runs that still owe replies, and `replaced` the steps that retries have
 * superseded.
 */
export const collections = {
  journal: collection(z.string(), { key: z.int() }),
  /** Those that no step has taken, by name and number. */
  signals: collection(z.custom<StoredSignal>(), { key: z.tuple([z.string(), z.int()]) }),
  /** By their numbers. */
  waiters: collection(z.custom<Waiter>(), { key: z.int() }),
  /** By the IDs of their tasks. */
  faults: collection(z.custom<Fault>(), { key: z.int() }),
  /** By the run's ID. */
  result: collection(z.unknown()),
  /** Likewise the runs that were replaced before all their waiters had a reply. */
  earlier: collection(z.custom<EndedRun>()),
  /** One row, once the round has been retried. See `superseded-steps.ts`. */
  replaced: collection(z.custom<EncodedSupersededStep[]>(), { key: z.int() }),
}

export const events = { ended: z.custom<RunEnd>() }

/** `wake` ends a sleep, and `proceed` continues work that was too much for one handler. */
type Timer = 'wake' | 'retry-parked' | 'proceed' | 'index' | 'answer' | 'expire' | 'plan'

export type RunContext = DurableContext<Timer, typeof collections, typeof events>
export type RunRows = Pick<QueryContext<typeof collections>, 'collections'>

export const isLive = ({ status }: Pick<RunState, 'status'>): boolean =>
  status === 'running' || status === 'parked'

export const nameOf = ({ kind, key }: ActorId): string => `${kind}/${key}`

/**
 * The reasons for which a step runs, which affect how `results.ts` treats its failure. `undo` marks a compensation, and
 * `own-run` marks a wait for the result of a run to which this run has sent a start message.
 */
const PURPOSES = ['step', 'undo', 'own-run'] as const
export type Purpose = (typeof PURPOSES)[number]

/** The stored form of a `Ticket`. An ended run of Plasma 0.3.0 may still get a late result that has only the first two parts. */
export const encodedTicket = z.tuple([
  z.string(),
  z.string(),
  z.enum(PURPOSES).optional(),
  z.int().optional(),
  z.int().optional(),
])
export type EncodedTicket = [
  journal: string,
  step: string,
  purpose?: Purpose | undefined,
  deployment?: number | undefined,
  retryNumber?: number | undefined,
]

/** Identifies the step that a result belongs to. It is stored with the step's task, and comes back with the result. */
interface Ticket {
  /** The ID of the round in which the step began. */
  readonly journal: string
  readonly step: string
  readonly purpose: Purpose | undefined
  /** The deployment that began the step. */
  readonly deployment: number | undefined
  /** How often the round had been retried when the step began. Undefined before the first retry. */
  readonly retryNumber: number | undefined
}

export function encodeTicket(ticket: Ticket): EncodedTicket {
  const { journal, step, purpose, deployment, retryNumber } = ticket
  return retryNumber
    ? [journal, step, purpose, deployment, retryNumber]
    : [journal, step, purpose, deployment]
}

export function decodeTicket(encoded: EncodedTicket): Ticket {
  const [journal, step, purpose, deployment, retryNumber] = encoded
  return { journal, step, purpose, deployment, retryNumber }
}

/** The names of handlers that are stored with pending tasks, or that other actors send to. */
export const ON_REPLY = 'on-reply'
export const ON_PERMIT = 'on-place'
export const ON_RUN = 'on-run'
export const onEffect = ({ name }: { readonly name: string }): string => `ran-${name}`
export const START_CHILD = 'start-child'
export const CANCEL_CHILD = 'cancel-child'
export const RETRY_RUN = '$retry'
export const HELD_BY = 'held-by'
