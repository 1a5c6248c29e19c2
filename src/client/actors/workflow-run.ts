/** The client of a workflow's run, on top of calls and events. Browsers run this file too. */

import type { Calls, StateOf } from '../../actors/durable/definition.ts'
import type {
  RunNote,
  RunOutcome,
  RunStatus,
  StepPage,
  StepStatus,
} from '../../workflows/status.ts'
import type { Workflow } from '../../workflows/types.ts'
import type { ActorError } from './error.ts'

/** `start`, `cancel`, `resume`, `status`, a method for each signal, and these. */
export type WorkflowRun<W extends Workflow> = Omit<Calls<W>, 'steps'> & {
  /**
   * Waits until the run has ended, also while it is parked, and returns its value. It rejects with the code `threw` if
   * the run has failed or was cancelled, with `not-found` if there is none, and with the signal's reason.
   */
  result(options?: {
    readonly signal?: AbortSignal
  }): Promise<StateOf<W> extends RunStatus<infer Value> ? Value : never>
  /** Returns the steps since the last checkpoint, in the order in which they began. */
  steps(): Promise<StepStatus[]>
}

interface RunActor {
  readonly name: string
  call(handler: string, input: unknown, isQuery: boolean): Promise<unknown>
  subscribe(position: { after: number; signal?: AbortSignal }): AsyncIterable<{ data: unknown }>
  error(code: 'threw' | 'not-found', message: string, thrown?: ActorError['thrown']): Error
}

export function runOf<W extends Workflow>(actor: RunActor): WorkflowRun<W> {
  const own = {
    result: (options = {}) => resultOf(actor, options),
    steps: async () => (await journalOf(actor)).steps,
    status: () => statusOf(actor),
  }
  const get = (_: object, name: string | symbol) => {
    // `await` looks for `then`.
    const isHandler = typeof name === 'string' && !(name in own) && !/^(then|toJSON)$/.test(name)
    return isHandler ? (input: unknown) => actor.call(name, input, false) : Reflect.get(own, name)
  }
  return new Proxy(own, { get }) as never
}

const statusOf = (actor: RunActor) =>
  actor.call('status', undefined, true) as Promise<RunStatus & { lastEvent: number }>

async function resultOf(actor: RunActor, options: { signal?: AbortSignal }): Promise<unknown> {
  let outcome: RunOutcome | undefined
  while (outcome === undefined) outcome = await awaitOutcome(actor, options)
  if (outcome.status === 'completed') return outcome.value
  const { message, code = outcome.status, data } = outcome.error
  throw actor.error('threw', message, { name: 'ApplicationError', message, code, data })
}

/** Returns undefined if the subscription has ended early. */
async function awaitOutcome(actor: RunActor, options: { signal?: AbortSignal }) {
  options.signal?.throwIfAborted()
  const { lastEvent, ...run } = await statusOf(actor)
  if (run.status === 'none')
    throw actor.error('not-found', `${actor.name} was not started, or has expired`)
  if (run.endedMs !== undefined) return run as unknown as RunOutcome
  try {
    for await (const { data } of actor.subscribe({ ...options, after: lastEvent })) {
      if ((data as RunOutcome).status === 'completed') return data as RunOutcome
      // The event has only what end users may see of an error.
      const ended = await statusOf(actor)
      return (ended.startedMs === run.startedMs ? ended : data) as RunOutcome
    }
  } catch (error) {
    if ((error as ActorError).code !== 'fell-behind') throw error
  }
  return undefined
}

export async function journalOf(actor: Pick<RunActor, 'call'>) {
  const steps = new Map<string, StepStatus>()
  const notes: RunNote[] = []
  let page: StepPage | undefined
  do {
    page = (await actor.call('steps', page?.next, true)) as StepPage
    for (const step of page.steps) steps.set(step.id, step)
    notes.push(...page.notes)
    for (const end of page.ends) {
      const step = steps.get(end.id)
      if (step?.status === 'running') Object.assign(step, end)
    }
  } while (page.next !== undefined)
  return { steps: [...steps.values()], notes }
}
