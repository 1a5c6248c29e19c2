/** The checks of etcd's gRPC interceptors: the client API version and the require-leader option. */

import type { Meter } from '../../base/ports.ts'
import type { CallInterceptor } from '../../rpc/grpc/interceptor.ts'
import type { StreamingHandler } from '../../rpc/grpc/service.ts'
import type { Status } from '../../rpc/grpc/status.ts'
import { ETCD_ERRORS } from './errors.ts'
import type { Chainfire } from './router/chainfire.ts'

const ELECTION_TIMEOUT_MS = 1_000
const MAX_MISSED_POLLS = 3

const requiresLeader = (fields: Readonly<Record<string, string>>): boolean =>
  fields.hasleader === 'true'

/**
 * Implements etcd's require-leader option (metadata `hasleader: true`). It polls for a leader while
 * such streams are open, and fails them after three election timeouts without one.
 */
export class LeaderMonitor {
  readonly #chainfire: Chainfire
  readonly #streams = new Map<() => void, { readonly isClosed: boolean }>()
  #timer: NodeJS.Timeout | undefined
  #missedPolls = 0

  constructor(chainfire: Chainfire) {
    this.#chainfire = chainfire
  }

  async hasLeader(): Promise<boolean> {
    const { leader } = await this.#chainfire.status()
    return leader !== undefined
  }

  /** Wraps a handler so that its require-leader streams fail when there is no leader. */
  wrap<Request, Response>(
    handler: StreamingHandler<Request, Response>,
  ): StreamingHandler<Request, Response> {
    return (call) => {
      const listener = handler(call)
      if (!requiresLeader(call.fields)) return listener
      const onNoLeader = () => {
        this.#unsubscribe(onNoLeader)
        call.finish(ETCD_ERRORS.noLeader)
        listener.aborted()
      }
      this.#subscribe(onNoLeader, call)
      return {
        message: (request) => listener.message(request),
        rejected: (request, status) => listener.rejected?.(request, status) ?? false,
        halfClosed: () => listener.halfClosed(),
        drained: () => listener.drained(),
        aborted: () => {
          this.#unsubscribe(onNoLeader)
          listener.aborted()
        },
      }
    }
  }

  #subscribe(onNoLeader: () => void, call: { readonly isClosed: boolean }): void {
    this.#streams.set(onNoLeader, call)
    if (this.#timer) return
    this.#missedPolls = 0
    this.#timer = setInterval(() => void this.#poll(), ELECTION_TIMEOUT_MS)
    this.#timer.unref()
  }

  #unsubscribe(onNoLeader: () => void): void {
    this.#streams.delete(onNoLeader)
    if (this.#streams.size > 0) return
    clearInterval(this.#timer)
    this.#timer = undefined
  }

  async #poll(): Promise<void> {
    // A stream that its handler has finished is not aborted.
    for (const [onNoLeader, call] of this.#streams) if (call.isClosed) this.#unsubscribe(onNoLeader)
    this.#missedPolls = (await this.hasLeader()) ? 0 : this.#missedPolls + 1
    if (this.#missedPolls < MAX_MISSED_POLLS) return
    this.#missedPolls = 0
    for (const onNoLeader of [...this.#streams.keys()]) onNoLeader()
  }
}

/** Bounds the cardinality of the metric, because clients choose the label value. */
const MAX_VERSION_LABELS = 32
const ETCD_PACKAGE = 'etcdserverpb.'

/**
 * Checks the API version and the require-leader metadata of every call, and counts calls to etcd's
 * services.
 */
export function etcdInterceptor(leaders: LeaderMonitor, meter: Meter): CallInterceptor {
  const unary = new RequestCounter(meter, 'unary')
  const stream = new RequestCounter(meter, 'stream')
  return (fields, method) => {
    const version = fields['client-api-version']
    const counter = method.run.type === 'streaming' ? stream : unary
    if (method.service.startsWith(ETCD_PACKAGE)) counter.count(version)
    if (version !== undefined && !isUtf8(version)) return ETCD_ERRORS.invalidClientApiVersion
    return requiresLeader(fields) ? requireLeader(leaders) : undefined
  }
}

class RequestCounter {
  readonly #meter: Meter
  readonly #type: string
  readonly #names = new Map<string, string>()

  constructor(meter: Meter, type: string) {
    this.#meter = meter
    this.#type = type
  }

  count(version: string | undefined): void {
    this.#meter.count(this.#names.get(version ?? '') ?? this.#name(version ?? ''))
  }

  #name(version: string): string {
    const counted = this.#names.size < MAX_VERSION_LABELS && /^[\w.-]{1,20}$/.test(version)
    const label = counted ? version : 'unknown'
    const name = `etcd_server_client_requests_total{type="${this.#type}",client_api_version="${label}"}`
    if (counted || version === '') this.#names.set(version, name)
    return name
  }
}

async function requireLeader(leaders: LeaderMonitor): Promise<Status | undefined> {
  return (await leaders.hasLeader()) ? undefined : ETCD_ERRORS.noLeader
}

/** Header values are decoded as Latin-1, one character per byte. */
function isUtf8(field: string): boolean {
  try {
    new TextDecoder('utf-8', { fatal: true }).decode(Buffer.from(field, 'latin1'))
    return true
  } catch {
    return false
  }
}
