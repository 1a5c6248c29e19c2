/**
 * Load generator process for unary calls. Keeps a fixed number of operations in flight per
 * connection, and reports latency, failures and its own CPU time.
 */

import { type AuthorizationSpec, authorizations } from './authorizations.ts'
import { type GrpcResponse, Http2Client } from './http2-client.ts'
import {
  type Call,
  type ContentSpec,
  contents,
  type Load,
  type LoadSpec,
  makeLoad,
} from './loads.ts'
import { serve } from './serve.ts'

export interface Job {
  /** Connections are spread evenly over the endpoints. */
  readonly endpoints: readonly string[]
  readonly connections: number
  /** Concurrent operations per connection. */
  readonly streams: number
  readonly operations: number
  readonly load: LoadSpec | AuthorizationSpec | ContentSpec
  /**
   * Open-loop mode: starts operations at this rate regardless of latency, and ignores `streams`.
   */
  readonly perSecond?: number
  /**
   * Whether to check the gRPC status. Requires a server that encodes trailers as HPACK literals.
   */
  readonly status: boolean
}

export interface JobResult {
  readonly seconds: number
  readonly meanMs: number
  readonly p99Ms: number
  readonly failed: number
  /** The first failure. */
  readonly failure: string
  readonly responseBytes: number
  /** CPU time of the generator. */
  readonly cpuSeconds: number
}

const OK = Buffer.from([11, ...Buffer.from('grpc-status'), 1, 0x30])

class Run {
  readonly #job: Job
  readonly #load: Load
  readonly #latenciesMs: Float64Array
  readonly #done: () => void
  #started = 0
  #ended = 0
  failed = 0
  failure = ''
  responseBytes = 0

  constructor(job: Job, done: () => void) {
    this.#job = job
    this.#load = loadOf(job.load)
    this.#latenciesMs = new Float64Array(job.operations)
    this.#done = done
  }

  begin(client: Http2Client, sinceMs = performance.now()): void {
    if (this.#started === this.#job.operations) return
    const operation = this.#started++
    this.#call(client, operation, this.#load.begin(operation), sinceMs)
  }

  /** Measures latency from each operation's scheduled start, which avoids coordinated omission. */
  runAtRate(clients: readonly Http2Client[], perSecond: number): void {
    const startMs = performance.now()
    const timer = setInterval(() => {
      const due = ((performance.now() - startMs) * perSecond) / 1000
      while (this.#started < Math.min(due, this.#job.operations)) {
        const client = clients[this.#started % clients.length] as Http2Client
        this.begin(client, startMs + (this.#started * 1000) / perSecond)
      }
      if (this.#started === this.#job.operations) clearInterval(timer)
    }, 1)
  }

  latencies(): Float64Array {
    return this.#latenciesMs.toSorted()
  }

  #call(client: Http2Client, operation: number, { head, frame }: Call, sinceMs: number): void {
    client.call(head, frame, this.#load.wantsBody, (response) => {
      const next = this.#check(operation, response)
      if (typeof next === 'object') this.#call(client, operation, next, sinceMs)
      else this.#end(client, next, sinceMs)
    })
  }

  #check(operation: number, response: GrpcResponse): Call | string | undefined {
    this.responseBytes += response.bodyBytes
    if (this.#job.status && !response.trailers.includes(OK)) {
      return `error status: ${response.trailers.toString('latin1').slice(0, 200)}`
    }
    return this.#load.onResponse(operation, response)
  }

  #end(client: Http2Client, failure: string | undefined, sinceMs: number): void {
    if (failure !== undefined) {
      this.failed++
      this.failure ||= failure
    }
    this.#latenciesMs[this.#ended++] = performance.now() - sinceMs
    if (this.#ended === this.#job.operations) this.#done()
    else if (this.#job.perSecond === undefined) this.begin(client)
  }
}

function loadOf(spec: Job['load']): Load {
  if (spec.kind === 'authorize') return authorizations(spec)
  return spec.kind === 'etcd-contents' ? contents(spec) : makeLoad(spec)
}

async function perform(job: Job): Promise<JobResult> {
  const finished = Promise.withResolvers<void>()
  const endpointOf = (i: number): string => job.endpoints[i % job.endpoints.length] as string
  const clients = await Promise.all(
    Array.from({ length: job.connections }, (_, i) =>
      Http2Client.open(endpointOf(i), finished.reject),
    ),
  )
  const run = new Run(job, finished.resolve)
  const cpuBefore = process.cpuUsage()
  const startMs = performance.now()
  if (job.perSecond !== undefined) run.runAtRate(clients, job.perSecond)
  else for (let i = 0; i < job.streams; i++) for (const client of clients) run.begin(client)
  await finished.promise.finally(() => {
    for (const client of clients) client.close()
  })
  const seconds = (performance.now() - startMs) / 1000
  const { user, system } = process.cpuUsage(cpuBefore)
  const took = run.latencies()
  return {
    seconds,
    meanMs: took.reduce((sum, ms) => sum + ms, 0) / took.length,
    p99Ms: took[Math.floor(0.99 * (took.length - 1))] ?? 0,
    failed: run.failed,
    failure: run.failure,
    responseBytes: run.responseBytes,
    cpuSeconds: (user + system) / 1e6,
  }
}

serve(perform)
