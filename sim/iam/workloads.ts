/** The IAM workloads, which run alongside Chainfire's clients. */

import type { WorkloadSpec } from '../engine/faults/schedule.ts'
import type { Violation } from '../engine/report.ts'
import type { World } from '../engine/world/world.ts'
import { AuditWorkload } from './audit.ts'
import { ChangeWorkload } from './changes.ts'
import { Endpoints } from './endpoints.ts'
import { PolicyWorkload } from './policy.ts'
import { TenantWorkload } from './tenants.ts'
import { TokenWorkload } from './tokens.ts'

export interface IamWorkload {
  start(): void
  /** Whether the workload has issued all its operations. */
  readonly finished: boolean
  stop(): void
  /** Returns the liveness conditions that are still unmet after faults were healed. */
  unmet(): readonly string[]
  /** Checks safety after all nodes have shut down. */
  check(): readonly Violation[]
}

export function createIamWorkloads(
  world: World,
  { tenants }: WorkloadSpec,
): readonly IamWorkload[] {
  const endpoints = new Endpoints(world)
  if (tenants) return [new TenantWorkload(world, endpoints)]
  return [AuditWorkload, ChangeWorkload, PolicyWorkload, TokenWorkload].map(
    (Workload) => new Workload(world, endpoints),
  )
}
