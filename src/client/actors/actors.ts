/** The actors of a real cluster: the typed client, with its transport over gRPC. */

import type { QueueStatus } from '../../core/durable/queues.ts'
import type { Endpoints } from '../endpoints.ts'
import { ActorClient } from './client.ts'
import { notApplied } from './error.ts'
import type { ActorSelection, ExportChunk } from './export.ts'
import { exportChunks } from './export.ts'
import { GrpcTransport } from './grpc-transport.ts'
import { requestWithRetries } from './retries.ts'
import type { ActorClientOptions } from './types.ts'

export class Actors extends ActorClient {
  readonly #transport: GrpcTransport
  readonly #timeoutMs: number

  constructor(endpoints: Endpoints, options: ActorClientOptions & { readonly timeoutMs: number }) {
    const transport = new GrpcTransport(endpoints)
    super(transport, options)
    this.#transport = transport
    this.#timeoutMs = options.timeoutMs
  }

  /** Lists the queues that are declared, or have workers or work. */
  async queues(): Promise<readonly QueueStatus[]> {
    const outcome = await requestWithRetries(this.#transport, 'listQueues', {}, this.#timeoutMs)
    if (!outcome.ok) throw notApplied(outcome.problem)
    return outcome.value
  }

  /** Yields the file of `plasma actor export` in pieces. It is whole only if no `ActorError` is thrown. */
  export(actors: readonly ActorSelection[]): AsyncGenerator<ExportChunk, void, void> {
    const selections = actors.map(({ kind, key, isPrefix = false }) => ({ kind, key, isPrefix }))
    return exportChunks(this.#transport.clock, this.#timeoutMs, () =>
      this.#transport.export({ selections }),
    )
  }
}
