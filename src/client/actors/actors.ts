/** The actors of a real cluster: the typed client, with its transport over gRPC. */

import type { ClusterCounts } from '../../core/durable/counts.ts'
import type { RequestName, Requests } from '../../core/durable/operations.ts'
import type { Pause, PauseReply, PauseTarget } from '../../core/durable/pauses.ts'
import type { QueueStatus } from '../../core/durable/task-queues.ts'
import type { Endpoints } from '../endpoints.ts'
import { ActorClient } from './client.ts'
import { notApplied } from './error.ts'
import type { ActorSelection, ExportChunk } from './export.ts'
import { exportChunks } from './export.ts'
import { GrpcTransport } from './grpc-transport.ts'
import { Jobs } from './jobs.ts'
import { requestWithRetries } from './retries.ts'
import type { ActorClientOptions } from './types.ts'

export class Actors extends ActorClient {
  readonly jobs: Jobs = new Jobs(this)
  readonly #transport: GrpcTransport
  readonly #timeoutMs: number

  constructor(endpoints: Endpoints, options: ActorClientOptions & { readonly timeoutMs: number }) {
    const transport = new GrpcTransport(endpoints)
    super(transport, options)
    this.#transport = transport
    this.#timeoutMs = options.timeoutMs
  }

  /** Lists the queues that are declared, or have workers or work. */
  queues(): Promise<readonly QueueStatus[]> {
    return this.#request('listQueues', {})
  }

  /** The runs by status, the dead letters and the backlog of each kind of which you may inspect every actor. It reads no actor. */
  counts(): Promise<ClusterCounts> {
    return this.#request('count', {})
  }

  /** Keeps attempts of effects from beginning, in the whole cluster, until `resume`. Those in progress finish. */
  pause(target: PauseTarget): Promise<PauseReply> {
    return this.#request('pause', { ...target, isPaused: true })
  }

  /** Ends that pause. Others may still cover its effects. */
  resume(target: PauseTarget): Promise<PauseReply> {
    return this.#request('pause', { ...target, isPaused: false })
  }

  pauses(): Promise<readonly Pause[]> {
    return this.#request('listPauses', {})
  }

  /** Yields the file of `plasma actor export` in pieces. It is whole only if no `ActorError` is thrown. A kind with `history.omit` needs `withOmitted`. */
  export(
    actors: readonly ActorSelection[],
    { withOmitted = false } = {},
  ): AsyncGenerator<ExportChunk, void, void> {
    const selections = actors.map(({ kind, key, isPrefix = false }) => ({ kind, key, isPrefix }))
    return exportChunks(this.#transport.clock, this.#timeoutMs, () =>
      this.#transport.export({ selections, withOmitted }),
    )
  }

  async #request<Name extends RequestName>(name: Name, request: Requests[Name]) {
    const outcome = await requestWithRetries(this.#transport, name, request, this.#timeoutMs)
    if (!outcome.ok) throw notApplied(outcome.problem)
    return outcome.value
  }
}
