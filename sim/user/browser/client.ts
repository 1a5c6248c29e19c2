/** The shipped browser client. Its calls and joins take part in the think times, faults and history of their client. */

import type { Calls, DurableActor } from '../../../src/actors/durable/definition.ts'
import type { WorkflowRun } from '../../../src/client/actors/workflow-run.ts'
import {
  type ActorConnection,
  BrowserClient,
  type FollowOptions,
} from '../../../src/client/browser/client.ts'
import { ActorError } from '../../../src/client/browser/error.ts'
import type { BrowserPlatform } from '../../../src/client/browser/platform.ts'
import type { ActorId } from '../../../src/core/durable/types.ts'
import type { Workflow } from '../../../src/workflows/types.ts'
import { copy, type RecordingClient, type Request } from '../client.ts'
import type { OpenCall } from '../faulty-transport.ts'
import { RETRIES } from '../retrying.ts'
import type { Journal } from '../story/journal.ts'

export interface BrowserSetup {
  readonly owner: RecordingClient
  readonly journal: Journal
  readonly timeoutMs: number
  /** As in ` as ada`. */
  readonly user: string
  /** Receives the calls, by idempotency key. */
  readonly calls: Map<string | undefined, OpenCall>
}

type Methods = Record<string, (input: unknown) => Promise<unknown>>

export class RecordingBrowser extends BrowserClient {
  readonly #setup: BrowserSetup

  constructor(setup: BrowserSetup, platform: BrowserPlatform) {
    super({ endpoints: ['http://plasma'], timeoutMs: setup.timeoutMs, onWarning() {} }, platform)
    this.#setup = setup
  }

  override actor<A extends DurableActor>(
    kind: string,
    key: string,
    { idempotencyKey }: { readonly idempotencyKey?: string | undefined } = {},
  ): Calls<A> {
    const method = (type: string) => (input: unknown) =>
      this.#call({ kind, key }, { type, input: copy(input) }, idempotencyKey)
    const get = (methods: Methods, name: string) => methods[name] && method(name)
    return new Proxy(super.actor(kind, key) as Methods, { get }) as never
  }

  override workflow<W extends Workflow>(
    kind: string,
    key: string,
    options?: { readonly idempotencyKey?: string | undefined },
  ): WorkflowRun<W> {
    return this.#setup.owner.follow(super.workflow<W>(kind, key, options), { kind, key })
  }

  override async join<A extends DurableActor>(kind: string, key: string, options?: FollowOptions) {
    let connection: ActorConnection<A> | undefined
    await this.#record({ kind, key }, { type: 'join' }, async () => {
      connection = await super.join<A>(kind, key, options)
      return connection.id
    })
    return connection as ActorConnection<A>
  }

  #call(actor: ActorId, request: Request, givenKey: string | undefined): Promise<unknown> {
    return this.#record(actor, request, (open) => {
      const idempotencyKey = givenKey ?? `call-${open.origin.id}`
      const methods = super.actor(actor.kind, actor.key, { idempotencyKey }) as Methods
      const retry = () => this.#call(actor, { ...request, retryOf: idempotencyKey }, idempotencyKey)
      this.#setup.calls.set(idempotencyKey, open)
      return (methods[request.type] as Methods[string])(request.input).catch((error) => {
        if (error.idempotencyKey !== undefined) RETRIES.set(error, retry)
        throw error
      })
    })
  }

  #record(actor: ActorId, request: Request, send: (open: OpenCall) => Promise<unknown>) {
    const { owner, journal, user } = this.#setup
    const site = journal.isRecording ? new Error() : undefined
    const result = owner.run(actor, request, send, user).catch((error: unknown) => {
      if (site && error instanceof ActorError)
        error.stack = `${error.name}: ${error.message}${site.stack?.replace(/^.*/, '')}`
      throw error
    })
    return owner.handOut(result)
  }
}
