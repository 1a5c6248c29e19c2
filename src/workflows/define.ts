/** Makes a durable actor of a workflow. */

import {
  ApplicationError,
  defineDurableActor,
  handler,
  internalHandler,
  type QueryContext,
  query,
  type Result,
  resultHandler,
  z,
} from 'plasma-cluster/actors'
import { advance, beginJournal, type Settings, SMALL_BYTES } from './driver.ts'
import { errorForUser, forEndUsers } from './end-users.ts'
import { Execution } from './execution.ts'
import { indexesOf, RUN_INDEXES } from './indexes.ts'
import type { End } from './journal.ts'
import { checkOptions, MAX_DELAY_MS } from './options.ts'
import { answerWaiters, outcomeFor, storedValue } from './outcome.ts'
import {
  collections,
  events,
  isLive,
  ON_REPLY,
  ON_RUN,
  onEffect,
  type RunContext,
  type RunState,
  runState,
} from './state.ts'
import type { RunOutcome, StepCursor, StepPage } from './status.ts'
import { readSteps } from './step-page.ts'
import type { Signals, Workflow, WorkflowOptions } from './types.ts'
import { hashOf, load, sizeOf, store } from './values.ts'

const CHECKED_SIGNALS = 16
const MIN_KEEP_MS = 1000
const WEEK_MS = 7 * 24 * 60 * 60 * 1000

const schemaOption = z.custom(
  (value) => typeof Object(value).safeParse === 'function',
  'it must be a schema; use z.void() for no value',
)

const workflowOptions = z.strictObject({
  kind: z.string(),
  input: schemaOption,
  signals: z.record(z.string(), schemaOption).optional(),
  effects: z
    .array(z.object({ isEffect: z.literal(true, 'use defineEffect'), name: z.string().max(59) }))
    .refine((all) => new Set(all.map(onEffect)).size === all.length, 'two have the same name')
    .optional(),
  keepMs: z.number().min(MIN_KEEP_MS).max(MAX_DELAY_MS).optional(),
  editedSteps: z.array(z.string()).optional(),
  indexes: z
    .record(
      z.string(),
      z.custom((index) => typeof index === 'function', 'it must be a function of the input'),
    )
    .refine(
      (all) => !Object.keys(RUN_INDEXES).some((name) => name in all),
      `every workflow has ${Object.keys(RUN_INDEXES).join(', ')}; choose another name`,
    )
    .optional(),
  history: z.strictObject({ omit: z.array(z.string()).optional() }).optional(),
  iam: z.unknown().optional(),
  authorize: z.unknown().optional(),
  run: z.custom(
    (run) => Object(run).constructor.name === 'GeneratorFunction',
    'it must be a generator without async, as in *run(input, flow) { … }',
  ),
})

const cancelOptions = z
  .strictObject({ reason: z.string().max(500).optional(), force: z.boolean().optional() })
  .optional()
const stepCursor = z.object({ journal: z.string(), row: z.int().min(0) }).optional()
/** The journal and the step that a result belongs to. */
const ticket = z.tuple([z.string(), z.string()])

/**
 * Defines a workflow. Export it like an actor, together with the actors and limiters that it uses. Throws a
 * `TypeError` if an option is invalid.
 */
export function defineWorkflow<
  Input extends z.ZodType,
  Value,
  S extends Signals = Record<never, never>,
>(options: WorkflowOptions<Input, Value, S>): Workflow<z.input<Input>, Value, NoInfer<S>> {
  checkOptions(`workflow ${options?.kind}`, workflowOptions, options)
  const workflow = { ...options, keepMs: options.keepMs ?? WEEK_MS } as unknown as Settings
  const { iam, authorize } = workflow
  const proceed = (state: RunState, _: string, context: RunContext) =>
    advance(workflow, state, context)
  const answer = (state: RunState, _: string, context: RunContext) =>
    answerWaiters(state, context, 1)
  return defineDurableActor({
    kind: workflow.kind,
    role: 'workflow',
    state: runState,
    collections,
    events,
    timers: { wake: proceed, 'retry-parked': proceed, proceed, answer, expire },
    onWithdraw: (_, { number }, context) => context.collections.waiters.delete(number),
    handlers: handlersOf(workflow),
    // The journal has the rest.
    history: {
      only: 'problems',
      keepMs: Math.ceil(Math.min(Math.max(workflow.keepMs, WEEK_MS), 500 * WEEK_MS)),
    },
    indexes: indexesOf(workflow) as never,
    check(state, context) {
      if (!isLive(state)) return
      const execution = Execution.recall(workflow, state, context)
      let progress = 'more'
      while (progress === 'more') progress = execution.replay(context.collections.journal)
      if (execution.failure !== undefined) throw execution.failure
      if (progress === 'done') checkSignals(workflow, context.collections)
    },
    ...(iam && {
      iam: {
        ...iam,
        actions: { steps: iam.read, result: iam.actions.status ?? iam.read, ...iam.actions },
      },
    }),
    ...(authorize && { authorize: forEndUsers(authorize as never) as never }),
  }) as never
}

/** Throws if the code could not take the first of the signals that have arrived early. */
function checkSignals(
  { signals = {} }: Settings,
  rows: QueryContext<typeof collections>['collections'],
) {
  for (const {
    key: [name],
    value,
  } of rows.signals.range({ limit: CHECKED_SIGNALS })) {
    const problem = signals[name] ? load(signals[name], value).problem : 'it is not declared'
    if (problem) throw new Error(`the run has yet to take the signal ${name}, but ${problem}`)
  }
}

function handlersOf(workflow: Settings) {
  const handlers: Record<string, unknown> = {
    start: handler(workflow.input, start.bind(undefined, workflow)),
    cancel: handler(cancelOptions, cancel.bind(undefined, workflow)),
    resume: handler(z.void(), resume.bind(undefined, workflow)),
    status: query(z.void(), status),
    steps: query(stepCursor, steps.bind(undefined, workflow)),
    result: handler(z.void(), result),
    'as-child': internalHandler(workflow.input, startAsChild.bind(undefined, workflow)),
    [ON_REPLY]: resultHandler(z.unknown(), ticket, endStep(workflow, endOfRequest)),
    [ON_RUN]: resultHandler(z.unknown(), ticket, endStep(workflow, endOfRun)),
  }
  for (const effect of workflow.effects ?? []) {
    const onResult = endStep(workflow, (value) => store(effect.output, value))
    handlers[onEffect(effect)] = resultHandler(effect, ticket, onResult)
  }
  for (const [name, schema] of Object.entries(workflow.signals ?? {})) {
    if (Object.hasOwn(handlers, name))
      throw new TypeError(`workflow ${workflow.kind}: it has a handler ${name}; rename the signal`)
    handlers[name] = handler(schema, signal(workflow, name, schema))
  }
  return handlers as Record<string, never>
}

function start(workflow: Settings, state: RunState, input: unknown, context: RunContext): boolean {
  const inputHash = hashOf(input)
  if (state.status !== 'none') {
    if (state.inputHash === inputHash) return false
    const text = `${nameOf(context)} was started with another input; use a new key for each run`
    throw new ApplicationError('already-started', text)
  }
  Object.assign(state, { status: 'running', startedMs: context.nowMs, inputHash })
  state.startedBy = context.caller.user?.id
  context.cancelTimer('expire')
  beginJournal(workflow, state, context, input)
  advance(workflow, state, context)
  return true
}

function startAsChild(workflow: Settings, state: RunState, input: unknown, context: RunContext) {
  start(workflow, state, input, context)
  return result(state, undefined, context)
}

const signal =
  (workflow: Settings, name: string, schema: z.ZodType) =>
  (state: RunState, value: unknown, context: RunContext): boolean => {
    // Otherwise one user could leave a signal for the run that another starts.
    if (state.status === 'none' && context.caller.user) throw notStarted(context)
    if (state.status === 'none') context.setTimer('expire', workflow.keepMs)
    else if (!isLive(state)) return false
    const stored = { ...store(schema, value), atMs: context.nowMs }
    if (sizeOf(stored) > SMALL_BYTES) throw new RangeError(`the signal ${name} exceeds 64 KiB`)
    context.collections.signals.put([name, ++state.lastSignal], stored)
    advance(workflow, state, context)
    return true
  }

function cancel(
  workflow: Settings,
  state: RunState,
  options: z.output<typeof cancelOptions>,
  context: RunContext,
): boolean {
  const { reason: message = 'the run was cancelled', force = false } = options ?? {}
  if (!isLive(state) || (state.isCancelled && !force)) return false
  state.isCancelled = true
  if (force) state.forced ??= message
  advance(workflow, state, context, { entry: 'cancel', message })
  return true
}

function resume(workflow: Settings, state: RunState, _: unknown, context: RunContext): boolean {
  if (state.status !== 'parked') return false
  context.memory.value = undefined
  advance(workflow, state, context)
  return true
}

function status(state: object, _: unknown, context: QueryContext<typeof collections>) {
  const { lastEvent, caller, self } = context
  const { status, waitingFor, error, startedMs, endedMs } = state as RunState
  const value = storedValue(state as RunState, context)
  const whole = { status, waitingFor, value, error, startedMs, endedMs, lastEvent }
  return caller.user ? { ...whole, waitingFor: [], error: errorForUser(whole, self) } : whole
}

function steps(
  { history }: Settings,
  state: object,
  given: StepCursor | undefined,
  context: QueryContext<typeof collections>,
): StepPage {
  const { journal, startedMs = 0 } = state as RunState
  const cursor = given ?? { journal, row: 0 }
  if (cursor.journal !== journal) return { steps: [], ends: [], notes: [] }
  return readSteps(context.collections.journal, cursor, startedMs, history?.omit ?? [])
}

function result(state: RunState, _: unknown, context: RunContext): RunOutcome | undefined {
  if (state.status === 'none') throw notStarted(context)
  const isUser = context.caller.user !== undefined
  if (!isLive(state)) return outcomeFor(isUser, state, context)
  const requester = context.defer()
  context.collections.waiters.put(requester.number, { ...requester, ...(isUser && { isUser }) })
  return undefined
}

function expire(_: RunState, _id: string, context: RunContext): void {
  if (context.collections.waiters.count() === 0) context.deleteSelf()
  else context.setTimer('expire', MIN_KEEP_MS)
}

type Ended = Pick<End, 'value' | 'isTransformed' | 'error'>

const endStep =
  (workflow: Settings, endOf: (value: unknown) => Ended) =>
  (state: RunState, result: Result<unknown, [string, string]>, context: RunContext): void => {
    const [journal, id] = result.data
    if (journal !== state.journal) return
    if (result.retries) state.retries = (state.retries ?? 0) + result.retries
    const ended = result.ok ? endOf(result.value) : { error: result.error }
    const entry = { entry: 'end', id, atMs: context.nowMs, ...ended } as const
    if (ended.error?.reason !== 'cancelled') advance(workflow, state, context, entry)
  }

const endOfRequest = (value: unknown): Ended => ({ value })

function endOfRun(reply: unknown): Ended {
  const outcome = reply as RunOutcome
  if (outcome.status === 'completed') return { value: outcome.value }
  const { code = 'threw', message, data, isUndetermined = false } = outcome.error
  return { error: { reason: 'threw', code, message, data, isUndetermined } }
}

const notStarted = (context: RunContext): ApplicationError =>
  new ApplicationError('not-started', `${nameOf(context)} was not started, or has expired`)

const nameOf = ({ self }: RunContext): string => `${self.kind}/${self.key}`
