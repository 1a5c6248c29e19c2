/** The actors of a real cluster: the durable ones of `ActorClient`, and the node-local ones. */

import type { LocalActor, LocalCalls } from '../../actors/user/definition.ts'
import type { Endpoints } from '../endpoints.ts'
import { ActorClient, checkKey, methodsFor } from './client.ts'
import { ActorError } from './error.ts'
import { GrpcActorTransport } from './grpc-transport.ts'
import { decodeResult, encodeInput } from './json.ts'
import { notApplied, withRetries } from './retry.ts'

/** A kind of actor that a node has loaded. */
export interface LoadedKind {
  readonly kind: string
  /** False for a node-local kind. */
  readonly durable: boolean
  readonly handlers: readonly string[]
}

export class Actors extends ActorClient {
  readonly #transport: GrpcActorTransport
  readonly #timeoutMs: number

  constructor(endpoints: Endpoints, timeoutMs: number) {
    const transport = new GrpcActorTransport(endpoints)
    super(transport, { timeoutMs })
    this.#transport = transport
    this.#timeoutMs = timeoutMs
  }

  /** Returns the messages of the node-local actor on `node` as methods, without a request. */
  local<A extends LocalActor>(definition: A, node: string, key: string): LocalCalls<A['protocol']> {
    return methodsFor(definition.protocol, (handler, input) =>
      this.callLocal(node, definition.kind, key, handler, input),
    ) as LocalCalls<A['protocol']>
  }

  /** Calls a node-local actor by name. It is retried only if it certainly was not delivered. */
  async callLocal(
    node: string,
    kind: string,
    key: string,
    handler: string,
    input?: unknown,
  ): Promise<unknown> {
    const request = { node, kind, key: checkKey(key), handler, input: encodeInput(input) }
    const deadlineMs = this.#deadlineMs()
    const outcome = await withRetries(
      this.#transport,
      deadlineMs,
      // An attempt that times out is the last one, so it gets all the time that is left.
      () => this.#transport.callLocal(request, deadlineMs - this.#transport.nowMs()),
      ({ code }) => code === 'unavailable' || code === 'overloaded',
    )
    if (outcome.ok) return decodeResult(outcome.value)
    const { code, text } = outcome.problem
    if (code !== 'undetermined') throw notApplied(outcome.problem)
    throw new ActorError(code, `${handler} may or may not have run: ${text}`)
  }

  /** Lists the kinds that the responding node has loaded. */
  async kinds(): Promise<readonly LoadedKind[]> {
    const outcome = await withRetries(this.#transport, this.#deadlineMs(), (timeoutMs) =>
      this.#transport.listKinds(timeoutMs),
    )
    if (!outcome.ok) throw notApplied(outcome.problem)
    return outcome.value
  }

  #deadlineMs(): number {
    return this.#transport.nowMs() + this.#timeoutMs
  }
}
