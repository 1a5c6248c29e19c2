/**
 * Checks that a call fails if it must, and only with an error that it may get. Compactions and leases
 * have no revisions, so the times of the calls decide which outcomes are possible.
 */

import type { Command, KvError, RequestOp } from '../../../src/core/chainfire/kv/types.ts'
import { inRange, keyText, type Timeline } from '../../engine/checkers/timeline.ts'
import type { Violation } from '../../engine/report.ts'
import { type Call, headerOf, type RangeCall, type WriteCall } from '../workload/history.ts'
import type { LeaseModel } from './lease.ts'
import { describeCall } from './linearizability.ts'
import type { AlarmModel } from './maintenance.ts'
import { chosenOps, execute } from './model.ts'

/** A reason for failure that holds for certain, possibly, or not at all. */
type Reason = readonly [error: KvError, holds: boolean | 'possibly']

/** Bounds on the compaction revision that a call sees. */
export class Compactions {
  readonly #calls: readonly (WriteCall & { command: { revision: number } })[]
  readonly #keepRevisions: number

  /** Automatic compaction keeps at least `keepRevisions`. */
  constructor(calls: readonly Call[], keepRevisions: number) {
    this.#calls = calls.filter(
      (call): call is WriteCall & { command: { revision: number } } =>
        call.type === 'write' && call.command.op === 'compact',
    )
    this.#keepRevisions = keepRevisions
  }

  /** For a store at `revision`, at the time `atUs`. */
  atMost(revision: number, atUs: number, except?: Call): number {
    const possible = this.#calls.filter(
      (call) => call !== except && call.invokeUs <= atUs && call.command.revision <= revision,
    )
    return Math.max(
      revision - this.#keepRevisions,
      ...possible.map(({ command }) => command.revision),
    )
  }

  /** For a linearizable call that is invoked at `atUs`. */
  atLeast(atUs: number): number {
    const done = this.#calls.filter(
      ({ outcome, returnUs = atUs }) => outcome?.ok && returnUs < atUs,
    )
    return Math.max(0, ...done.map(({ command }) => command.revision))
  }
}

interface Models {
  readonly timeline: Timeline
  readonly compactions: Compactions
  readonly leases: LeaseModel
  readonly alarms: AlarmModel
}

export function checkErrors(calls: readonly Call[], models: Models): Violation[] {
  return calls.flatMap((call) => {
    if (call.type !== 'write' && call.type !== 'range') return []
    const problem = problemOf(call, models)
    if (problem === undefined) return []
    const message = `${describeCall(call)}: ${problem}`
    return [{ invariant: 'errors', message, atUs: call.returnUs ?? call.invokeUs }]
  })
}

function problemOf(call: WriteCall | RangeCall, models: Models): string | undefined {
  const revision = headerOf(call)?.revision
  if (revision === undefined || revision > models.timeline.last) return undefined
  const { outcome } = call
  if (outcome !== undefined && 'error' in outcome) {
    const reasons = reasonsAt(revision, call, models)
    const isPossible = reasons.some(([error, holds]) => error === outcome.error && holds)
    return isPossible
      ? undefined
      : `failed with ${outcome.error} at revision ${revision}, without a reason`
  }
  // A write ran on the revision before its own, unless it changed nothing.
  const bases = call.type === 'write' ? [revision, revision - 1] : [revision]
  const certain = bases.map((base) =>
    reasonsAt(base, call, models).find(([, holds]) => holds === true),
  )
  return certain.every(Boolean) ? `succeeded, expected the error ${certain[0]?.[0]}` : undefined
}

function reasonsAt(base: number, call: WriteCall | RangeCall, models: Models): Reason[] {
  const isFull = call.type === 'write' && models.alarms.rejects(call.command, call)
  return [['no-space', isFull], ...ownReasonsAt(base, call, models)]
}

function ownReasonsAt(base: number, call: WriteCall | RangeCall, models: Models): Reason[] {
  const { timeline, compactions, leases } = models
  const isLinearizable = call.type === 'write' || !call.request.serializable
  const compactedAbove = (revision: number): Reason[1] =>
    (isLinearizable && revision < compactions.atLeast(call.invokeUs)) ||
    (revision < compactions.atMost(base, call.returnUs ?? 0, call) && 'possibly')
  const missing = (id: bigint): Reason[1] => not(leases.exists(id, call))
  const ofOp = ({ op, request }: RequestOp): Reason[] => {
    if (op === 'put' && request.lease !== 0n) return [['lease-not-found', missing(request.lease)]]
    if (op !== 'range' || request.revision === 0) return []
    return [
      ['future-revision', request.revision > base],
      ['compacted', compactedAbove(request.revision)],
    ]
  }
  if (call.type === 'range') return ofOp({ op: 'range', request: call.request })
  const { command } = call
  const keyNotFound = (): Reason => [
    'key-not-found',
    execute(timeline, base, command).result.op === 'error',
  ]
  switch (command.op) {
    case 'put':
      return [...ofOp(command), keyNotFound()]
    case 'txn':
      return [
        ...(command.guards ?? []).map(
          ({ id, owner }): Reason => [
            'lease-changed',
            owner !== leases.ownerOf(id) && leases.exists(id, call),
          ],
        ),
        ...chosenOps(timeline, base, command.request).flatMap(ofOp),
        keyNotFound(),
      ]
    case 'compact':
      return [
        ['future-revision', command.revision > base],
        ['compacted', compactedAbove(command.revision - 1)],
      ]
    case 'lease-grant':
      return [['lease-exists', leases.exists(command.id, call)]]
    case 'lease-revoke':
      return [
        ['lease-not-found', missing(command.id)],
        ['lease-changed', breaksGuard(command, base, models)],
      ]
    default:
      return []
  }
}

const not = (holds: Reason[1]): Reason[1] => (holds === 'possibly' ? holds : !holds)

function breaksGuard(
  { id, guard }: Command & { op: 'lease-revoke' },
  base: number,
  { timeline, leases }: Models,
): boolean {
  if (guard === undefined) return false
  const isDeletable = (name: string): boolean =>
    guard.deletable.some(({ key, rangeEnd }) => inRange(name, keyText(key), keyText(rangeEnd)))
  const attached = timeline.range('\0', '\0', base).filter(({ lease }) => lease === id)
  return (
    guard.owner !== leases.ownerOf(id) || attached.some(({ key }) => !isDeletable(keyText(key)))
  )
}
