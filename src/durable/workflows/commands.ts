/**
 * Defines the *command* of each type of workflow step: a description of the step, with functions
 * that begin and withdraw its work. `flow.ts` creates commands whenever the code runs, also in a
 * replay, so creating a command has no side effects. Only `driver.ts` calls the functions.
 */

import {
  type ActorId,
  ApplicationError,
  type Effect,
  type ResultOptions,
  type z,
} from 'plasma-cluster/actors'
import { replyForUser } from './end-users.ts'
import type { Outcome } from './fiber.ts'
import type { Lineage, Start, StepType, Told } from './journal.ts'
import type { Limiter } from './limiter.ts'
import {
  CANCEL_CHILD,
  decodeTicket,
  type EncodedTicket,
  HELD_BY,
  nameOf,
  ON_PERMIT,
  ON_REPLY,
  ON_RUN,
  onEffect,
  type RunContext,
  START_CHILD,
} from './state.ts'
import type { Receiver, Workflow } from './types.ts'
import { hashOf } from './values.ts'

/**
 * The result of beginning a step: the task or time to wait for, or the step's value if it ended at
 * once.
 */
export type Begun = Pick<Start, 'task' | 'dueMs' | 'onStop'> | { readonly value: unknown }

/** What a command needs to know about its step and its run in order to begin. */
export interface Origin {
  /** The ticket that identifies the step. It must come back with the result. */
  readonly data: EncodedTicket
  /**
   * The text from which the step's idempotency key is derived. It is the same for each attempt, and
   * after a restore.
   */
  readonly key: string
  /** True if the step had already begun with this key before the run was retried. */
  readonly hasOldKey: boolean
  /** The task whose saved values the step continues, if it has begun with this key before. */
  readonly resumes: number | undefined
  /** The run's ID. */
  readonly run: string
  /** The number of unread signals, by name. */
  readonly unread: Readonly<Record<string, number>> | undefined
  readonly repeats?: ResultOptions['repeats']
  /** The time that is left of the step's timeout. */
  readonly timeoutMs: number | undefined
  /**
   * The run's ancestors and the run itself, with the limiter permits that the ancestors and the
   * step's branch hold.
   */
  readonly lineage: Lineage
}

/** A step as the code describes it. */
export interface Command {
  readonly name: string
  readonly type: StepType
  readonly target?: string
  /** For a reply: what it tells the signal's sender. */
  readonly told?: Told
  /**
   * For an effect that runs in workers: the task queue that the step has chosen, or null for the
   * effect's own.
   */
  readonly queue?: string | null | undefined
  readonly input?: unknown
  /** The schema of the step's value. */
  readonly schema?: z.ZodType
  readonly timeoutMs?: number | undefined
  /** Does the work. It is called again only after a fault. */
  begin(context: RunContext, origin: Origin): Begun
  /**
   * Asks the receiver to end the work early. A cancelled step that has this function still waits
   * for its result.
   */
  readonly withdraw?: ((context: RunContext, task: number) => void) | undefined
}

export interface Call {
  readonly actor: Receiver
  readonly key: string
  readonly method: string
  readonly input: unknown
}

/**
 * Bounds the lists in a `Lineage`. Every child stores them, and a longer chain of children is
 * unlikely to form a cycle.
 */
const MAX_LINEAGE = 64
/**
 * The most bytes that a child's key takes from its parent's key, which leaves space for the suffix.
 */
const MAX_STEM_BYTES = 480

export const hashOfActor = ({ kind, key }: ActorId): string => hashOf([kind, key])

export const extendLineage = (
  lineage: Lineage | undefined,
  run: ActorId,
  permits: readonly string[],
): Lineage => ({
  ancestors: [...(lineage?.ancestors ?? []).slice(-MAX_LINEAGE), hashOfActor(run)],
  places: [...(lineage?.places ?? []), ...permits].slice(-MAX_LINEAGE),
})

/** Removes what `childKey` has added. */
export const withoutSuffix = (key: string): string => key.replace(/~[0-9a-z]+$/, '')

/**
 * Derives the key of a child from the IDs of its parent, round (`journal`) and step. The key begins
 * like the parent's, so that the child has the same tenant or project.
 */
export function childKey(parent: ActorId, journal: string, step: string): string {
  const stem = withoutSuffix(parent.key)
  const { read } = new TextEncoder().encodeInto(stem, new Uint8Array(MAX_STEM_BYTES))
  return `${stem.slice(0, read)}~${hashOf([parent.kind, parent.key, journal, step])}`
}

/** Returns the command of a step that ends at once, with the value that `read` returns. */
export const immediate = (
  name: string,
  type: StepType,
  read: (context: RunContext) => unknown,
): Command => ({ name, type, begin: (context) => ({ value: read(context) }) })

export const unreadCommand = (signal: string): Command => ({
  // Steps are numbered by name. A separate name keeps this step from shifting the IDs of those that
  // receive the signal.
  name: `unread:${signal}`,
  type: 'unread',
  target: signal,
  begin: (_, { unread }) => ({ value: unread?.[signal] ?? 0 }),
})

/**
 * Returns the command that runs an effect. `copy` is what actually runs: the same effect, with its
 * output schema wrapped by `storingOutput`.
 */
export const effectCommand = (
  name: string,
  effect: Effect,
  copy: Effect,
  input: unknown,
  queue?: string,
): Command => ({
  name,
  type: 'run',
  target: effect.name,
  queue: effect.queue === undefined ? undefined : (queue ?? null),
  input,
  schema: effect.output,
  begin: (context, { data, repeats, resumes, key }) => {
    const options = { onResult: onEffect(effect), data, repeats, resumes, queue, key }
    return { task: context.run(copy, input, options) }
  },
})

const describeCall = ({ actor, key, method, input }: Call) => ({
  target: `${actor.kind}/${key}.${method}`,
  input,
})

const isWorkflow = (actor: Receiver): boolean => 'role' in actor && actor.role === 'workflow'

/**
 * Turns a call that starts a workflow into a `startWith` with this `id`, so that the new run's ID
 * follows from the step. Returns other calls unchanged.
 */
function named(call: Call, id: string): Pick<Call, 'method' | 'input'> {
  const { actor, method, input } = call
  if (!isWorkflow(actor) || (method !== 'start' && method !== 'startWith')) return call
  return {
    method: 'startWith',
    input: method === 'start' ? { id, input } : { id, ...(input as object) },
  }
}

export const sendCommand = (name: string, call: Call): Command => ({
  name,
  type: 'send',
  ...describeCall(call),
  begin: (context, { key }) => ({
    value: invoke(context.send(call.actor, call.key), named(call, key)),
  }),
})

export function requestCommand(name: string, call: Call, timeoutMs: number | undefined): Command {
  const { actor, key, method } = call
  // Asking for a run's result changes nothing, so a cancellation need not wait for that request.
  const isResult = isWorkflow(actor) && method === 'result'
  const begin: Command['begin'] = (context, origin) => {
    const { data, repeats, lineage, key: id } = origin
    if (isResult) refuseCycle(lineage, { kind: actor.kind, key })
    const timeout = origin.timeoutMs !== undefined && { timeoutMs: origin.timeoutMs }
    const options = { onResult: ON_REPLY, data, repeats, ...timeout }
    return { task: invoke(context.request(actor, key, options), named(call, id)) }
  }
  const common = { name, ...describeCall(call), timeoutMs, begin }
  if (isResult) return { ...common, type: 'result' }
  const withdraw: Command['withdraw'] = (context, task) => context.withdraw(task)
  return { ...common, type: 'request', withdraw }
}

export function childCommand(name: string, call: Omit<Call, 'method'>): Command {
  const { actor, key, input } = call
  const child = { kind: actor.kind, key }
  return {
    name,
    type: 'child',
    target: nameOf(child),
    input,
    begin(context, origin) {
      const { data, repeats, lineage, run, key: id, hasOldKey } = origin
      const { journal, step, retryNumber } = decodeTicket(data)
      refuseCycle(lineage, child)
      const start = {
        input,
        id,
        run,
        journal,
        step,
        tries: retryNumber,
        lineage,
        ...(hasOldKey && { hasOldKey }),
      }
      const methods = context.request(actor, key, { onResult: ON_RUN, data, repeats })
      return { task: invoke(methods, { method: START_CHILD, input: start }) }
    },
    withdraw: (context, task) =>
      invoke(context.send(actor, key), { method: CANCEL_CHILD, input: task }),
  }
}

export const resultCommand = (name: string, workflow: Workflow, key: string): Command => ({
  name,
  type: 'result',
  target: nameOf({ kind: workflow.kind, key }),
  begin(context, { data, repeats, lineage }) {
    refuseCycle(lineage, { kind: workflow.kind, key })
    return { task: context.request(workflow, key, { onResult: ON_RUN, data, repeats }).result() }
  },
})

export function limitCommand(
  name: string,
  limiter: Limiter,
  key: string,
  priority: number | undefined,
): Command {
  const gate = { kind: limiter.kind, key }
  const begin: Command['begin'] = (context, { data, repeats, lineage }) => {
    if (limiter.concurrency !== undefined && lineage.places.includes(hashOfActor(gate)))
      throw new TypeError(
        `this run or one of its parents already holds a permit of ${nameOf(gate)}, so they could wait for each other forever; use another limiter or key`,
      )
    const methods = context.request(limiter, key, { onResult: ON_PERMIT, data, repeats })
    const task = methods.acquire({ priority, onStall: HELD_BY })
    return { task, onStop: { ...gate, handler: 'release', input: task } }
  }
  return { name, type: 'limit', target: nameOf(gate), begin }
}

/**
 * Returns the command that replies to a signal's sender. The command sends nothing if the sender
 * has stopped waiting, or never asked for a reply.
 */
export function replyCommand(name: string, number: number | undefined, outcome: Outcome): Command {
  const reply = (context: RunContext): void => {
    const { waiters } = context.collections
    const waiter = number === undefined ? undefined : waiters.get(number)
    if (waiter === undefined) return
    waiters.delete(waiter.number)
    if (outcome.ok) context.reply(waiter, outcome.value)
    else context.reply(waiter, errorFor(waiter.isUser, outcome.error as ApplicationError))
  }
  return { ...immediate(name, 'reply', reply), input: outcome.ok ? outcome.value : undefined }
}

const errorFor = (isUser: boolean | undefined, error: ApplicationError): ApplicationError =>
  new ApplicationError(error.code, isUser ? replyForUser(error) : error.message, error.data)

function refuseCycle(lineage: Lineage, run: ActorId): void {
  if (lineage.ancestors.includes(hashOfActor(run)))
    throw new TypeError(`${nameOf(run)} waits for this run, so neither could end; use another key`)
}

function invoke(methods: object, { method, input }: Pick<Call, 'method' | 'input'>): number {
  const run = (methods as Record<string, (input: unknown) => number>)[method]
  if (run === undefined) throw new TypeError(`${method} cannot be sent in this way`)
  return run(input)
}
