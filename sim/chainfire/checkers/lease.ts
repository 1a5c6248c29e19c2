/**
 * Checks that no lease expires early and that no client sees a lease alive after it ended. The
 * linearizability checker verifies that its keys are deleted in one revision.
 */

import type { LeaseLifetime } from '../../engine/checkers/kv-observer.ts'
import { idsOf, type Violation } from '../../engine/report.ts'
import type { Call } from '../workload/history.ts'
import { describeCall } from './linearizability.ts'

/** Upper bound on the drift of simulated clocks. */
const DRIFT_PPM = 1000

/** What is certain about each lease during a call. An ID is granted again only while its lease lives. */
export class LeaseModel {
  readonly #calls: ReadonlyMap<bigint | undefined, readonly Call[]>
  readonly #lifetimes: ReadonlyMap<bigint, LeaseLifetime>

  constructor(calls: readonly Call[], lifetimes: readonly LeaseLifetime[]) {
    this.#calls = Map.groupBy(calls, leaseOf)
    this.#lifetimes = new Map(lifetimes.map((lifetime) => [lifetime.id, lifetime]))
  }

  get ids(): bigint[] {
    return [...this.#lifetimes.keys()]
  }

  ownerOf(id: bigint): string | undefined {
    return this.#lifetimes.get(id)?.owner
  }

  ttlOf(id: bigint): number | undefined {
    return this.#lifetimes.get(id)?.ttlSeconds
  }

  exists(id: bigint, during: Call): boolean | 'possibly' {
    const { invokeUs, returnUs = Number.POSITIVE_INFINITY } = during
    const lifetime = this.#lifetimes.get(id)
    const others = (this.#calls.get(id) ?? []).filter(
      (call) => call !== during && call.invokeUs <= returnUs,
    )
    const grant = others.find((call) => isCommand(call, 'lease-grant'))
    if (grant === undefined || (lifetime?.endedUs ?? invokeUs) < invokeUs) return false
    const isGranted = grant.outcome?.ok && (grant.returnUs ?? invokeUs) < invokeUs
    if (lifetime === undefined || !isGranted || others.some(mayHaveRevoked)) return 'possibly'
    return returnUs < grant.invokeUs + lifetime.ttlSeconds * (1_000_000 - DRIFT_PPM) || 'possibly'
  }
}

const isCommand = (call: Call, op: string): boolean =>
  call.type === 'write' && call.command.op === op

const mayHaveRevoked = (call: Call): boolean =>
  isCommand(call, 'lease-revoke') && !(call.outcome !== undefined && 'error' in call.outcome)

export function checkLeases(
  calls: readonly Call[],
  lifetimes: readonly LeaseLifetime[],
): Violation[] {
  const violations: Violation[] = []
  const byLease = new Map<bigint, Call[]>()
  for (const call of calls) {
    const id = leaseOf(call)
    if (id === undefined) continue
    const list = byLease.get(id) ?? []
    byLease.set(id, list)
    list.push(call)
  }
  for (const lifetime of lifetimes) checkLease(lifetime, byLease.get(lifetime.id) ?? [], violations)
  return violations
}

function leaseOf(call: Call): bigint | undefined {
  if (call.type === 'keep-alive' || call.type === 'time-to-live') return call.id
  if (call.type !== 'write') return undefined
  const { command } = call
  return command.op === 'lease-grant' || command.op === 'lease-revoke' ? command.id : undefined
}

function checkLease(
  lifetime: LeaseLifetime,
  calls: readonly Call[],
  violations: Violation[],
): void {
  const endedUs = lifetime.endedUs
  if (endedUs === undefined) return
  const revoked = calls.some((call) => mayHaveRevoked(call) && call.invokeUs <= endedUs)
  const earliest = earliestEndUs(lifetime, calls)
  if (!revoked && endedUs < earliest) {
    const early = ((earliest - endedUs) / 1000).toFixed(0)
    violations.push({
      invariant: 'lease.not-early',
      message: `lease ${lifetime.id} with a TTL of ${lifetime.ttlSeconds}s expired ${early}ms early`,
      atUs: endedUs,
      calls: idsOf(...calls.filter(({ invokeUs }) => invokeUs <= endedUs).slice(-4)),
    })
  }
  for (const call of calls) {
    if (call.invokeUs <= endedUs || !reportsAlive(call)) continue
    violations.push({
      invariant: 'lease.stays-expired',
      message: `${describeCall(call)}: reported alive, but the lease ended at ${(endedUs / 1000).toFixed(0)}ms`,
      atUs: call.returnUs ?? call.invokeUs,
      calls: idsOf(call),
    })
  }
}

/**
 * The grant and each successful keep-alive guarantee a full TTL from their invocation. Keep-alives
 * that returned after the lease ended are ignored.
 */
function earliestEndUs(lifetime: LeaseLifetime, calls: readonly Call[]): number {
  const guaranteedUs = lifetime.ttlSeconds * (1_000_000 - DRIFT_PPM)
  let from = calls.find(
    (call) => call.type === 'write' && call.command.op === 'lease-grant',
  )?.invokeUs
  for (const call of calls) {
    if (call.type !== 'keep-alive' || !reportsAlive(call)) continue
    if (call.returnUs !== undefined && call.returnUs < (lifetime.endedUs ?? 0)) {
      from = Math.max(from ?? 0, call.invokeUs)
    }
  }
  return (from ?? lifetime.grantedUs) + guaranteedUs
}

function reportsAlive(call: Call): boolean {
  const outcome = call.outcome
  if (call.returnUs === undefined || outcome === undefined || !('value' in outcome)) return false
  if (call.type === 'keep-alive') return (outcome.value as { ttl: number }).ttl > 0
  if (call.type === 'time-to-live') return (outcome.value as { ttl: number }).ttl > 0
  return false
}
