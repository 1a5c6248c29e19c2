import type { Meter } from '../../base/ports/meter.ts'
import type { Guard } from '../../rpc/grpc/call-context.ts'
import type { Status } from '../../rpc/grpc/status.ts'
import { REFUSALS } from './errors.ts'
import { type LeaderMonitor, wantsLeader } from './leader-monitor.ts'

/** Bounds the cardinality of the metric, because clients choose the label value. */
const VERSIONS_COUNTED = 32
const ETCD = 'etcdserverpb.'

/**
 * Checks the API version and the require-leader metadata of every call, and counts calls to etcd's
 * services.
 */
export function etcdGuard(leaders: LeaderMonitor, meter: Meter): Guard {
  const unary = new RequestCounter(meter, 'unary')
  const stream = new RequestCounter(meter, 'stream')
  return (fields, method) => {
    const version = fields['client-api-version']
    const counter = method.run.type === 'streaming' ? stream : unary
    if (method.service.startsWith(ETCD)) counter.count(version)
    if (version !== undefined && !isText(version)) return REFUSALS.invalidClientApiVersion
    return wantsLeader(fields) ? leaderOrRefusal(leaders) : undefined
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
    const counted = this.#names.size < VERSIONS_COUNTED && /^[\w.-]{1,20}$/.test(version)
    const label = counted ? version : 'unknown'
    const name = `etcd_server_client_requests_total{type="${this.#type}",client_api_version="${label}"}`
    if (counted || version === '') this.#names.set(version, name)
    return name
  }
}

async function leaderOrRefusal(leaders: LeaderMonitor): Promise<Status | undefined> {
  return (await leaders.hasLeader()) ? undefined : REFUSALS.noLeader
}

/** Header values are decoded as Latin-1, one character per byte. */
function isText(field: string): boolean {
  try {
    new TextDecoder('utf-8', { fatal: true }).decode(Buffer.from(field, 'latin1'))
    return true
  } catch {
    return false
  }
}
