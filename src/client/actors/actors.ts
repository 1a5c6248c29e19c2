/** The actors of a real cluster. */

import type { Endpoints } from '../endpoints.ts'
import { ActorClient } from './client.ts'
import { GrpcActorTransport } from './grpc-transport.ts'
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

  /** Lists the kinds that the responding node has loaded. */
  async kinds(): Promise<readonly LoadedKind[]> {
    const deadlineMs = this.#transport.nowMs() + this.#timeoutMs
    const outcome = await withRetries(this.#transport, deadlineMs, (timeoutMs) =>
      this.#transport.listKinds(timeoutMs),
    )
    if (!outcome.ok) throw notApplied(outcome.problem)
    return outcome.value
  }
}
