/** Starts a workflow's runs at set times: one actor per key, which knows its next time and its runs in progress. */

import {
  type ActorIam,
  ApplicationError,
  causesOf,
  collection,
  type DurableActor,
  type DurableContext,
  defineDurableActor,
  handler,
  query,
  type Repeat,
  type Result,
  z,
} from 'plasma-cluster/actors'
import type { Method } from './method.ts'
import { checkOptions, MAX_DELAY_MS } from './options.ts'
import type { RunOutcome } from './status.ts'
import type { Workflow } from './types.ts'
import { byteLength } from './values.ts'

export interface ScheduleOptions<Input = unknown> {
  /** Unique among workflows and actors. */
  readonly kind: string
  /** Each of its runs has the schedule's key, `@` and its time, as in `sales@2026-03-01T02:00:00.000Z`. */
  readonly workflow: Workflow<Input>
  /** Returns the input of the run for this key and time, in Unix milliseconds. Default: none. */
  readonly input?: (run: { readonly key: string; readonly atMs: number }) => NoInfer<Input>
  /** If a run is in progress at the next time: `skip` that time, and all but the last after an outage, `queue` it, `cancel` the run and then start, or `allow` both. Default: `skip`. */
  readonly overlap?: 'skip' | 'queue' | 'cancel' | 'allow'
  /** How late a run may start, after an outage or in the queue. Default: a day. */
  readonly catchUpMs?: number
  /** As for an actor. */
  readonly iam?: ActorIam
}

export interface ScheduleStatus {
  /** Undefined until it is set. */
  readonly repeat?: Repeat | undefined
  readonly isPaused: boolean
  /** The next time, which is in the past while it waits. */
  readonly nextMs?: number | undefined
  /** The keys of the first 20 runs in progress. */
  readonly running: readonly string[]
  /** The run that has ended last. */
  readonly last?: { readonly key: string; readonly status: string } | undefined
  /** The times that overlapped, and how often some were beyond `catchUpMs`. */
  readonly skipped: number
  readonly missed: number
  /** Why the last run could not be started. After a bug, it is tried again. */
  readonly error?: string | undefined
}

/** The result of `defineSchedule`: a durable actor with these handlers. */
export type Schedule = DurableActor<
  Omit<ScheduleStatus, 'running'>,
  {
    /** Sets the times. An interval counts from 1970, so `everyMs: 3_600_000` is on the hour. The same again changes nothing. */
    set: Method<Repeat, void>
    /** The times until `resume` are left out. Runs in progress go on. */
    pause: Method<void, void>
    resume: Method<void, void>
    /** Starts a run now, also while it is paused, and returns its key. Fails with `overlap` if one is in progress, unless that is allowed. */
    trigger: Method<void, string>
    /** Deletes the schedule. Its runs go on. */
    remove: Method<void, void>
    status: Method<void, ScheduleStatus, 'query'>
  },
  Record<never, never>,
  Record<never, never>,
  never,
  never
>

const DAY_MS = 24 * 60 * 60 * 1000
/** The times that one handler deals with. */
const BATCH = 32
const SHOWN_RUNS = 20
/** While it cannot start a run, it reads its options again after this long. */
const RETRY_MS = 60_000
/** Leaves space for the time in the key of a run. */
const MAX_KEY_BYTES = 480

const scheduleOptions = z.strictObject({
  kind: z.string(),
  workflow: z.custom((value) => Object(value).role === 'workflow', 'use defineWorkflow'),
  input: z.custom((value) => typeof value === 'function', 'it must be a function').optional(),
  overlap: z.enum(['skip', 'queue', 'cancel', 'allow']).optional(),
  catchUpMs: z.number().min(1000).max(MAX_DELAY_MS).optional(),
  iam: z.unknown().optional(),
})

const repeatSchema = z.union(
  [
    z.strictObject({ everyMs: z.int().min(100).max(MAX_DELAY_MS) }),
    z.strictObject({ cron: z.string(), timeZone: z.string().default('UTC') }),
  ],
  "it must be { cron: '0 3 * * *', timeZone: 'Europe/Paris' }, or { everyMs } of at least 100",
)

const scheduleState = z.object({
  repeat: z.custom<Repeat>().optional(),
  isPaused: z.boolean().default(false),
  nextMs: z.number().optional(),
  last: z.object({ key: z.string(), status: z.string() }).optional(),
  skipped: z.int().default(0),
  missed: z.int().default(0),
  error: z.string().optional(),
})
type State = z.output<typeof scheduleState>

/** By their times. */
const collections = {
  running: collection(z.object({ isCancelled: z.boolean() }), { key: z.int() }),
}
type Context = DurableContext<'tick', typeof collections>

/** Defines a kind of schedule. Export it like an actor, and call `set` for each key. Throws a `TypeError` if an option is invalid. */
export function defineSchedule<Input>(given: ScheduleOptions<Input>): Schedule {
  checkOptions(`schedule ${given?.kind}`, scheduleOptions, given)
  const options = given as ScheduleOptions
  const pause = (isPaused: boolean) => (state: State, _: unknown, context: Context) => {
    const isUnused = !(state.repeat ?? state.last) && context.collections.running.count() === 0
    if (isUnused && !isPaused) return context.deleteSelf()
    if (state.isPaused === isPaused) return
    state.isPaused = isPaused
    startOver(options, state, context)
  }
  return defineDurableActor({
    kind: options.kind,
    role: 'schedule',
    state: scheduleState,
    collections,
    timers: { tick: (state, _, context) => tick(options, state, context) },
    handlers: {
      set: handler(repeatSchema, (state, repeat, context) => set(options, state, repeat, context)),
      pause: handler(z.void(), pause(true)),
      resume: handler(z.void(), pause(false)),
      trigger: handler(z.void(), (_, _input, context) => trigger(options, context)),
      remove: handler(z.void(), (_, _input, context) => context.deleteSelf()),
      status: query(z.void(), (state, _, { collections, self }) => {
        const running = collections.running.range({ limit: SHOWN_RUNS })
        return { ...state, running: running.map(({ key }) => runKey(self, key)) }
      }),
    },
    results: {
      started: {
        of: z.unknown(),
        data: z.int(),
        run: (state, result, context) => onStarted(options, state, result, context),
      },
      ended: {
        of: z.custom<RunOutcome>(),
        data: z.int(),
        run(state, result, context) {
          // Only a refusal says that there is no such run.
          if (!result.ok && result.error.code === undefined)
            return awaitEnd(options, context, result.data)
          const status = result.ok ? result.value.status : `${result.error.code}`
          state.last = { key: runKey(context.self, result.data), status }
          context.collections.running.delete(result.data)
          tick(options, state, context)
        },
      },
    },
    ...(options.iam && { iam: options.iam }),
  }) as never
}

const runKey = ({ key }: { key: string }, atMs: number): string =>
  `${key}@${new Date(atMs).toISOString()}`

function set(options: ScheduleOptions, state: State, repeat: Repeat, context: Context): void {
  if (JSON.stringify(repeat) === JSON.stringify(state.repeat)) return
  try {
    if (byteLength(context.self.key) > MAX_KEY_BYTES)
      throw new RangeError(`a schedule's key has at most ${MAX_KEY_BYTES} bytes`)
    if (context.nextTime(repeat, context.nowMs) === undefined)
      throw new RangeError('it would never run')
  } catch (error) {
    throw new ApplicationError('invalid-schedule', (error as Error).message)
  }
  state.repeat = repeat
  startOver(options, state, context)
}

function startOver(options: ScheduleOptions, state: State, context: Context): void {
  const { repeat, isPaused } = state
  state.nextMs = repeat && !isPaused ? context.nextTime(repeat, context.nowMs) : undefined
  tick(options, state, context)
}

function trigger(options: ScheduleOptions, context: Context): string {
  const { running } = context.collections
  if (options.overlap !== 'allow' && running.count() > 0)
    throw new ApplicationError('overlap', 'a run is in progress; wait for it, or cancel it')
  let atMs = context.nowMs
  while (running.get(atMs) !== undefined) atMs++
  start(options, context, atMs)
  return runKey(context.self, atMs)
}

/** Deals with the times that have come, in order. */
function tick(options: ScheduleOptions, state: State, context: Context): void {
  let waitMs: number | undefined = 0
  for (let count = 0; waitMs === 0 && count < BATCH && context.budget.messageBytes > 0; count++)
    waitMs = takeTurn(options, state, context)
  if (waitMs === undefined) context.cancelTimer('tick')
  else context.setTimer('tick', context.budget.messageBytes > 0 ? waitMs : Math.max(waitMs, 1000))
}

/** Returns how long to wait before the next turn, or undefined if there is none. */
function takeTurn(options: ScheduleOptions, state: State, context: Context): number | undefined {
  const { overlap = 'skip', catchUpMs = DAY_MS } = options
  const { repeat, nextMs } = state
  const { nowMs, collections } = context
  if (repeat === undefined || nextMs === undefined) return undefined
  if (nextMs > nowMs) return nextMs - nowMs
  if (nextMs < nowMs - catchUpMs) {
    state.missed++
    state.nextMs = context.nextTime(repeat, nowMs - catchUpMs - 1)
    context.log.warn('a schedule has missed runs', { fromMs: nextMs, toMs: nowMs - catchUpMs })
    return 0
  }
  const isBusy = overlap !== 'allow' && collections.running.count() > 0
  if (isBusy && overlap === 'cancel') cancelRuns(options, context)
  if (isBusy && overlap !== 'skip') return RETRY_MS
  const followingMs = context.nextTime(repeat, nextMs)
  const isSkipped = isBusy || (overlap === 'skip' && (followingMs ?? Infinity) <= nowMs)
  if (!isSkipped && !tryToStart(options, state, context, nextMs)) return RETRY_MS
  // After an error it comes to the same times again.
  if (isSkipped && state.error === undefined) state.skipped++
  state.nextMs = followingMs
  return context.budget.write.rows > 16 && context.budget.write.bytes > 1_200_000 ? 0 : 1
}

/** A timer that threw would become a dead letter, and end the schedule. */
function tryToStart(options: ScheduleOptions, state: State, context: Context, atMs: number) {
  try {
    if (context.collections.running.get(atMs) === undefined) start(options, context, atMs)
    return true
  } catch (error) {
    const message = causesOf(error)[0]?.message
    if (message !== state.error) context.reportError(error)
    state.error = message
    return false
  }
}

function start({ workflow, input }: ScheduleOptions, context: Context, atMs: number): void {
  const value = input?.({ key: context.self.key, atMs })
  context
    .request(workflow, runKey(context.self, atMs), { onResult: 'started', data: atMs })
    .startWith({ input: value, id: `${atMs}` })
  context.collections.running.put(atMs, { isCancelled: false })
}

function onStarted(
  options: ScheduleOptions,
  state: State,
  result: Result<unknown, number>,
  context: Context,
): void {
  const atMs = result.data
  if (result.ok) {
    state.error = undefined
    awaitEnd(options, context, atMs)
    return
  }
  const { message, code } = result.error
  if (message !== state.error)
    context.reportError(new Error(`a run could not be started: ${message}`))
  state.error = message
  context.collections.running.delete(atMs)
  // After a bug, go back to that time.
  if (code === undefined && state.nextMs !== undefined) state.nextMs = Math.min(state.nextMs, atMs)
  if (code === undefined) context.setTimer('tick', RETRY_MS)
  else tick(options, state, context)
}

function awaitEnd({ workflow }: ScheduleOptions, context: Context, atMs: number): void {
  context.request(workflow, runKey(context.self, atMs), { onResult: 'ended', data: atMs }).result()
}

function cancelRuns({ workflow }: ScheduleOptions, context: Context): void {
  const { running } = context.collections
  for (const { key: atMs, value } of running.range({ limit: BATCH })) {
    if (value.isCancelled) continue
    context.send(workflow, runKey(context.self, atMs)).cancel({ reason: 'the next run is due' })
    running.put(atMs, { isCancelled: true })
  }
}
