/** FlareDB's gRPC services, with their health checks and request metrics. */

import type { Meter } from '../../base/ports.ts'
import type { CompletedCall } from '../../rpc/grpc/calls.ts'
import type { HealthChecks } from '../../rpc/grpc/health-service.ts'
import type { Method } from '../../rpc/grpc/service.ts'
import { Code } from '../../rpc/grpc/status.ts'
import type { Gate } from '../access/gate.ts'
import { type AdminAudit, adminService } from './admin-service.ts'
import { casService } from './cas-service.ts'
import { kvService } from './kv-service.ts'
import { rawService } from './raw-service.ts'
import type { AsyncFlareRouter } from './router/async-router.ts'
import { txnService } from './txn-service.ts'

export const flareServices = (
  flare: AsyncFlareRouter,
  gate: Gate,
  meter: Meter,
  audit: AdminAudit | undefined,
): readonly (readonly Method[])[] => [
  rawService(flare),
  casService(flare),
  kvService(flare),
  txnService(flare, meter),
  adminService(flare, gate, audit),
]

/** The name under which the health service reports all FlareDB services together. */
const PACKAGE = 'flaredb.v1'
const HEALTH_TIMEOUT_MS = 1000

/** FlareDB is healthy if a timestamp can be allocated, because every write needs one. */
export const isFlareHealthy = async (flare: AsyncFlareRouter): Promise<boolean> =>
  (await flare.within(HEALTH_TIMEOUT_MS).getTimestamps(1)).ok

/** Returns the gRPC health check of each service, by name. */
export function flareHealthChecks(
  flare: AsyncFlareRouter,
  services: readonly (readonly Method[])[],
): HealthChecks {
  const check = (): Promise<boolean> => isFlareHealthy(flare)
  const names = services.flatMap((methods) => methods.slice(0, 1).map(({ service }) => service))
  return new Map([PACKAGE, ...names].map((name) => [name, check]))
}

/** Per thread. Further namespaces share one label. */
const MAX_LABELLED_NAMESPACES = 1000
const OTHERS = 'others'

/** Counts calls by namespace. Only existing namespaces count, or clients could create any label. */
export class FlareRequestMetrics {
  readonly #meter: Meter
  readonly #names = new Map<string, Map<string, string>>()

  constructor(meter: Meter) {
    this.#meter = meter
  }

  record({ method, code, trace }: CompletedCall): void {
    const namespace = trace?.namespace
    if (namespace === undefined) return
    const outcome = code === Code.OK ? 'ok' : 'failed'
    this.#meter.count(this.#name(namespace, `${method.name}",outcome="${outcome}`))
  }

  #name(namespace: string, labels: string): string {
    const known = this.#names.get(namespace)
    if (known === undefined && this.#names.size > MAX_LABELLED_NAMESPACES) {
      return this.#name(OTHERS, labels)
    }
    const names = known ?? new Map<string, string>()
    if (known === undefined) this.#names.set(namespace, names)
    let name = names.get(labels)
    if (name === undefined) {
      name = `plasma_flare_requests_total{namespace="${namespace}",method="${labels}"}`
      names.set(labels, name)
    }
    return name
  }
}
