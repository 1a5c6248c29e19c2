/**
 * The order of one client's calls to an actor. A session remembers the place of its last call, and there are two rules:
 *
 * 1. A call runs only once the call that it names has had its turn. So no open call is passed.
 * 2. A call never runs after a later one. So one that was given up and passed has no effect, however late it arrives.
 *
 * A query follows the first rule. It takes no turn, unless it passes a call.
 */

import type { Timestamp } from '../flaredb/region/types.ts'
import type { Rejected } from './outcomes.ts'
import type { SessionTable } from './record.ts'
import type { CallOrder } from './types.ts'

/** A `CallOrder`, reduced to the earlier calls that take a turn. */
export interface CallPosition {
  readonly session: Timestamp
  readonly sequence: number
  /** The latest open one, or 0. */
  readonly after: number
  /** One was given up, and may still arrive. */
  readonly passes: boolean
}

export const EARLY: Rejected = {
  type: 'rejected',
  code: 'early',
  text: 'an earlier call of this client to the actor has not been applied yet',
}

export function positionOf(
  { session, sequence, earlier }: CallOrder,
  isOrdered: (handler: string) => boolean,
): CallPosition {
  const position = { session, sequence, after: 0, passes: false }
  for (const each of earlier) {
    if (!isOrdered(each.handler)) continue
    if (each.isGivenUp) position.passes = true
    else position.after = Math.max(position.after, each.sequence)
  }
  return position
}

/** `over`: this call or a later one has had its turn. `expired`: the session was evicted. */
export function orderOf(
  { sessions, evicted }: SessionTable,
  position: CallPosition,
): 'early' | 'due' | 'over' | 'expired' {
  const session = sessions.findLast(({ id }) => id === position.session)
  if (session === undefined && position.session <= evicted) return 'expired'
  const last = session?.last ?? 0
  if (last < position.after) return 'early'
  return last < position.sequence ? 'due' : 'over'
}

/** The session becomes the last of the table. */
export function advanceOrder(
  table: SessionTable,
  { session: id, sequence }: CallPosition,
): SessionTable {
  const known = table.sessions.findLast((each) => each.id === id)
  const last = Math.max(known?.last ?? 0, sequence)
  const others = table.sessions.filter((each) => each !== known)
  const session = { id, ackedBelow: 0, results: [], ...known, last }
  return { sessions: [...others, session], evicted: table.evicted }
}
