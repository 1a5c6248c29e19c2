/** The production client, with think times and a history of its calls. */

import type { DurableActor } from '../../src/actors/durable/definition.ts'
import { strictJson } from '../../src/base/json.ts'
import {
  ActorClient,
  type CallOptions,
  type InspectOptions,
  type SubscribeOptions,
} from '../../src/client/actors/client.ts'
import { ActorError } from '../../src/client/actors/error.ts'
import type { Scheduler } from '../engine/world/scheduler.ts'
import type { SimulatedTransport } from './transport.ts'

export interface RecordedCall {
  readonly client: string
  /** The handler, or `inspect`. */
  readonly type: string
  /** As in `account/ada`. */
  readonly actor: string
  /** The node of a node-local actor. */
  readonly on?: string
  readonly input?: unknown
  /** Set if the call repeats an undetermined one. */
  readonly retryOf?: string
  /** The node of the last attempt. */
  node: string
  readonly invokeUs: number
  returnUs: number | undefined
  outcome:
    | { readonly ok: true; readonly value: unknown }
    | { readonly ok: false; readonly code: string; readonly message: string }
    | undefined
}

interface ClientSetup {
  readonly name: string
  readonly scheduler: Scheduler
  readonly transport: SimulatedTransport
  readonly timeoutMs: number
  readonly history: RecordedCall[]
  /** Waits before a call, unless another one is in flight. */
  think(): Promise<void>
}

type Request = Pick<RecordedCall, 'type' | 'actor' | 'on' | 'input' | 'retryOf'>

/** A subscriber that has neither called nor slept for this long is taken to listen forever. */
const LISTENING_US = 10_000_000

export class RecordingClient extends ActorClient {
  /** The open ones, each with the number of its last event if that is known. */
  readonly subscriptions = new Set<{ readonly actor: string; last: number | undefined }>()
  readonly #setup: ClientSetup
  #calls = 0
  #activeUs = 0
  #thinking = Promise.resolve()

  constructor(setup: ClientSetup) {
    super(setup.transport, { timeoutMs: setup.timeoutMs })
    this.#setup = setup
  }

  get isBusy(): boolean {
    return this.#calls > 0
  }

  get isListening(): boolean {
    const quietUs = this.#setup.scheduler.nowUs - this.#activeUs
    return this.subscriptions.size > 0 && !this.isBusy && quietUs >= LISTENING_US
  }

  stayActive(untilUs: number): void {
    this.#activeUs = Math.max(this.#activeUs, untilUs)
  }

  override async *subscribe(of: DurableActor | string, key: string, options?: SubscribeOptions) {
    const kind = typeof of === 'string' ? of : of.kind
    const open = { actor: `${kind}/${key}`, last: options?.after }
    this.subscriptions.add(open)
    this.stayActive(this.#setup.scheduler.nowUs)
    try {
      for await (const event of super.subscribe(kind, key, options)) {
        yield event as never
        open.last = event.number
      }
    } finally {
      this.subscriptions.delete(open)
    }
  }

  override call(
    kind: string,
    key: string,
    handler: string,
    original?: unknown,
    options: CallOptions = {},
  ): Promise<unknown> {
    // The caller may change the input during the think time.
    const input = copy(original)
    const request = {
      type: handler,
      actor: `${kind}/${key}`,
      ...(input !== undefined && { input }),
      ...(options.callId !== undefined && { retryOf: options.callId }),
    }
    return this.#record(
      request,
      () => super.call(kind, key, handler, input, options),
      (callId) => this.call(kind, key, handler, input, { ...options, callId }),
    )
  }

  override callLocal(
    node: string,
    kind: string,
    key: string,
    handler: string,
    original?: unknown,
  ): Promise<unknown> {
    const input = copy(original)
    const request = { type: handler, actor: `${kind}/${key}`, on: node, input }
    return this.#record(request, () => super.callLocal(node, kind, key, handler, input))
  }

  override inspect(
    of: DurableActor | string,
    key: string,
    options?: InspectOptions,
  ): Promise<never> {
    const kind = typeof of === 'string' ? of : of.kind
    const request = { type: 'inspect', actor: `${kind}/${key}` }
    return this.#record(request, () => super.inspect(kind, key, options)) as Promise<never>
  }

  #record(
    request: Request,
    send: () => Promise<unknown>,
    repeat?: (callId: string) => Promise<unknown>,
  ): Promise<unknown> {
    const site = new Error()
    const result = this.#run(request, send).catch((error: unknown) => {
      if (!(error instanceof ActorError)) throw error
      const { code, message, thrown, callId } = error
      const recorded = new ActorError(code, message, {
        ...(thrown && { thrown }),
        ...(callId !== undefined && repeat && { callId, retry: () => repeat(callId) }),
      })
      recorded.stack = `${recorded.name}: ${message}${site.stack?.replace(/^.*/, '')}`
      throw recorded
    })
    // A call that is not awaited must not fail whichever test is running when it rejects.
    result.catch(() => {})
    return result
  }

  async #run(request: Request, send: () => Promise<unknown>): Promise<unknown> {
    const { name, scheduler, transport, history, think } = this.#setup
    if (this.#calls++ === 0) this.#thinking = think()
    await this.#thinking
    const call: RecordedCall = {
      client: name,
      ...request,
      node: transport.node,
      invokeUs: scheduler.nowUs,
      returnUs: undefined,
      outcome: undefined,
    }
    history.push(call)
    try {
      const value = await send()
      call.outcome = { ok: true, value: copy(value) }
      return value
    } catch (error) {
      const { code = 'invalid', message } = error as Partial<ActorError> & Error
      call.outcome = { ok: false, code, message }
      throw error
    } finally {
      call.node = transport.node
      call.returnUs = scheduler.nowUs
      this.#calls--
      this.stayActive(scheduler.nowUs)
    }
  }
}

/** Returns a value that is not JSON as it is, so that the client rejects it with its own message. */
function copy(value: unknown): unknown {
  try {
    return value === undefined ? undefined : JSON.parse(strictJson(value, ''))
  } catch {
    return value
  }
}
