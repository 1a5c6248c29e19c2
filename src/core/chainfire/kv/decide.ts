import { unreachable } from '../../../base/assert.ts'
import { mayRevoke, ownersMatch } from '../lease/guard.ts'
import type { EntryPosition, KvWrite, LeaseEvent, LeaseRecord } from './applied.ts'
import { chooseTxn, refusePut, refuseTxn, runTxn, type TxnState } from './txn-run.ts'
import type { Command, CommandResult, KvError, TxnRequest } from './types.ts'
import { Writing, type WritingState } from './writing.ts'

export interface DecideState extends TxnState, WritingState {
  readonly at: EntryPosition
}

export interface Decision {
  readonly result: CommandResult
  /** Absent for commands that cannot change keys. */
  readonly writing?: Writing
  /** Lease rows, written after those of `txn`. */
  readonly rows?: readonly KvWrite[]
  readonly leaseEvents?: readonly LeaseEvent[]
  readonly compactTo?: number
}

/** Executes a command on `state`. Every error is detected before the first change. */
export function decide(command: Command, state: DecideState): Decision {
  switch (command.op) {
    case 'put': {
      const error = refusePut(command.request, state)
      if (error !== undefined) return refused(error)
      const writing = new Writing(state)
      return { result: { op: 'put', response: writing.put(command.request) }, writing }
    }
    case 'delete-range': {
      const writing = new Writing(state)
      const response = writing.deleteRange(command.request)
      return { result: { op: 'delete-range', response }, writing }
    }
    case 'txn':
      if (!ownersMatch(command.guards ?? [], state.lessor)) return refused('lease-changed')
      return decideTxn(command.request, state)
    case 'compact':
      return compact(command.revision, state)
    case 'lease-grant':
      return grant(command, state)
    case 'lease-revoke':
      return revoke(command, state)
    case 'lease-checkpoint':
      return checkpoint(command, state)
    default:
      return unreachable(command)
  }
}

function decideTxn(request: TxnRequest, state: DecideState): Decision {
  const chosen = chooseTxn(request, state)
  const error = refuseTxn(chosen, state)
  if (error !== undefined) return refused(error)
  const writing = new Writing(state)
  return { result: { op: 'txn', response: runTxn(chosen, writing) }, writing }
}

function compact(revision: number, state: DecideState): Decision {
  if (revision <= state.compactRevision) return refused('compacted')
  if (revision > state.revision) return refused('future-revision')
  return { result: { op: 'compact' }, compactTo: revision }
}

function grant(command: Command & { op: 'lease-grant' }, { lessor, at }: DecideState): Decision {
  const { id, ttl, owner = '' } = command
  if (lessor.has(id)) return refused('lease-exists')
  const lease: LeaseRecord = { id, granted: at.index, ttl, remaining: 0, owner }
  lessor.add(lease)
  return {
    result: { op: 'lease-grant', id, ttl },
    rows: [{ row: 'lease', lease }],
    leaseEvents: [{ type: 'granted', lease }],
  }
}

/**
 * A revoke for expiry is valid only in the term that proposed it, because a new leader extends all
 * leases, and only for the grant that expired.
 */
function revoke(command: Command & { op: 'lease-revoke' }, state: DecideState): Decision {
  const { id, term, granted, guard } = command
  if (term !== 0 && term !== state.at.term) return refused('stale-revoke')
  const lease = state.lessor.get(id)
  if (lease === undefined) return refused('lease-not-found')
  if (granted !== 0 && granted !== lease.granted) return refused('stale-revoke')
  const keys = state.lessor.keysOf(id)
  if (guard !== undefined && !mayRevoke(guard, lease.owner, keys)) return refused('lease-changed')
  const writing = new Writing(state)
  writing.deleteKeys(keys)
  state.lessor.remove(id)
  return {
    result: { op: 'lease-revoke' },
    writing,
    rows: [{ row: 'lease-drop', id }],
    leaseEvents: [{ type: 'revoked', id }],
  }
}

function checkpoint(command: Command & { op: 'lease-checkpoint' }, state: DecideState): Decision {
  if (command.term !== state.at.term) return refused('stale-revoke')
  const rows: KvWrite[] = []
  const leaseEvents: LeaseEvent[] = []
  for (const { id, granted, seconds } of command.remaining) {
    if (state.lessor.get(id)?.granted !== granted) continue
    const lease = state.lessor.checkpoint(id, seconds)
    rows.push({ row: 'lease', lease })
    leaseEvents.push({ type: 'checkpointed', id, remaining: lease.remaining })
  }
  return { result: { op: 'lease-checkpoint' }, rows, leaseEvents }
}

function refused(error: KvError): Decision {
  return { result: { op: 'error', error } }
}
