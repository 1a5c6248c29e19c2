/**
 * Checks alarms and hashes. An alarm has no revision, so the times of the operator's calls decide
 * whether it is active. The operator uses each member ID for one activation only.
 */

import type { Command, RequestOp } from '../../../src/core/chainfire/kv/types.ts'
import type { Violation } from '../../engine/report.ts'
import { type Interval, mayHaveApplied, type Outcome } from '../workload/history.ts'

export interface AlarmChange extends Interval {
  readonly action: 'activate' | 'deactivate'
  readonly member: bigint
  /** Undefined if the call did not return. */
  outcome?: Outcome<unknown>
}

export interface MaintenanceHistory {
  readonly changes: AlarmChange[]
  /** The members of the NOSPACE alarms that a linearizable read returned. */
  readonly listings: (Interval & { readonly members: readonly bigint[] })[]
  /** `state` names the hashed revision and the compaction. */
  readonly hashes: { hash: number; state: string; node: string; atUs: number }[]
  /** The leaders that the nodes have named in their status. */
  readonly leaders: { term: number; leaderId: bigint; atUs: number }[]
}

type Holds = boolean | 'possibly'

export class AlarmModel {
  readonly #changes: readonly AlarmChange[]
  readonly mayLackSpace: boolean

  /** With `mayLackSpace`, a quota or a full disk may refuse writes at any time. */
  constructor(changes: readonly AlarmChange[] = [], mayLackSpace = false) {
    this.#changes = changes
    this.mayLackSpace = mayLackSpace
  }

  /** Whether a command that ran during `call` was rejected for lack of space. */
  rejects(command: Command, call: Interval): Holds {
    if (!addsData(command)) return false
    const states = this.activations().map((activation) => this.isActive(activation, call))
    if (states.includes(true)) return true
    return states.includes('possibly') && 'possibly'
  }

  activations(): AlarmChange[] {
    return this.#changes.filter(({ action }) => action === 'activate')
  }

  isActive(activation: AlarmChange, { invokeUs, returnUs = Infinity }: Interval): Holds {
    const { outcome, member } = activation
    if (activation.invokeUs > returnUs || !mayHaveApplied(outcome)) return false
    // Without a response, it may take effect at any later time.
    if (!outcome?.ok) return 'possibly'
    const endedBefore = (change: AlarmChange) => (change.returnUs ?? Infinity) < invokeUs
    const disarms = this.#changes.filter(
      (change) => change.action === 'deactivate' && change.member === member,
    )
    if (disarms.some((disarm) => disarm.outcome?.ok && endedBefore(disarm))) return false
    const isCertain = endedBefore(activation) && disarms.every((each) => each.invokeUs > returnUs)
    return isCertain || 'possibly'
  }
}

function addsData(command: Command | RequestOp): boolean {
  if (command.op !== 'txn') return command.op === 'put' || command.op === 'lease-grant'
  return [...command.request.success, ...command.request.failure].some(addsData)
}

export function checkMaintenance({
  changes,
  listings,
  hashes,
  leaders,
}: MaintenanceHistory): Violation[] {
  const violations: Violation[] = []
  const model = new AlarmModel(changes)
  for (const listing of listings) {
    for (const activation of model.activations()) {
      const isListed = listing.members.includes(activation.member)
      if (model.isActive(activation, listing) !== !isListed) continue
      const message = `the alarm of member ${activation.member} is ${isListed ? 'listed, but inactive' : 'active, but not listed'}`
      violations.push({ invariant: 'alarms', message, atUs: listing.invokeUs })
    }
  }
  for (const { node, hash, state, atUs } of hashes) {
    const first = hashes.find((other) => other.state === state)
    if (first === undefined || first.hash === hash) continue
    const message = `the hash of ${state} differs between ${node} and ${first.node}`
    violations.push({ invariant: 'hash', message, atUs })
  }
  for (const { term, leaderId, atUs } of leaders) {
    if (leaders.find((other) => other.term === term)?.leaderId === leaderId) continue
    violations.push({ invariant: 'status', message: `term ${term} has two leaders`, atUs })
  }
  return violations
}
