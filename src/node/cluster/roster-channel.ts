/**
 * Gives every thread a copy of the roster. The main thread owns it: workers send it the rosters that
 * their actors learn, and it broadcasts those that it has accepted.
 */

import { BroadcastChannel } from 'node:worker_threads'
import type { NodeName } from '../../base/ids.ts'
import type { Roster } from '../../core/membership/roster.ts'
import type { NodeSpec } from '../spec.ts'
import type { NodeMembership } from './membership.ts'

export interface RosterAccess {
  /** This thread's copy, which may be stale. Undefined until the node has a cluster. */
  readonly roster: () => Roster | undefined
  /** Like `roster`, but never a provisional one. */
  readonly confirmedRoster: () => Roster | undefined
  /** See `PeerAdmission.update`. */
  readonly saveRoster: (roster: Roster, from?: NodeName) => void
}

type Message =
  | { readonly type: 'ask' }
  | { readonly type: 'save'; readonly roster: Roster; readonly from: NodeName | undefined }
  | { readonly type: 'current'; readonly rosters: NodeSpec['roster'] }

type Spec = Pick<NodeSpec, 'storeDirectory' | 'roster'>
type Owner = Pick<NodeMembership, 'roster' | 'confirmedRoster' | 'saveRoster' | 'onRoster'>

/** Serves the workers until the process exits. Main thread only. */
export function shareRoster(spec: Spec, owner: Owner): RosterAccess {
  const publish = (): void => {
    spec.roster.current = owner.roster
    spec.roster.confirmed = owner.confirmedRoster
    post({ type: 'current', rosters: spec.roster })
  }
  const post = open(spec, (message) => {
    if (message.type === 'ask') publish()
    if (message.type === 'save') owner.saveRoster(message.roster, message.from)
  })
  owner.onRoster(publish)
  publish()
  return {
    roster: () => owner.roster,
    confirmedRoster: () => owner.confirmedRoster,
    saveRoster: (roster, from) => owner.saveRoster(roster, from),
  }
}

/** For a worker thread. */
export function followRoster(spec: Spec): RosterAccess {
  let rosters = spec.roster
  const post = open(spec, (message) => {
    if (message.type === 'current') rosters = message.rosters
  })
  // The roster may have changed while this thread was starting.
  post({ type: 'ask' })
  return {
    roster: () => rosters.current,
    confirmedRoster: () => rosters.confirmed,
    saveRoster: (roster, from) => post({ type: 'save', roster, from }),
  }
}

/** The store directory distinguishes nodes that share a process. */
function open(spec: Spec, receive: (message: Message) => void): (message: Message) => void {
  const channel = new BroadcastChannel(`roster of ${spec.storeDirectory}`)
  channel.onmessage = (event) => receive((event as MessageEvent).data as Message)
  channel.unref()
  return (message) => channel.postMessage(message)
}
