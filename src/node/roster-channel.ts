/**
 * Gives every thread a copy of the roster. The main thread owns it: workers send it the rosters that
 * their actors learn, and it broadcasts those that it has accepted.
 */

import { BroadcastChannel } from 'node:worker_threads'
import type { Roster } from '../core/membership/roster.ts'
import type { NodeMembership } from './membership.ts'
import type { NodeSpec } from './spec.ts'

export interface RosterAccess {
  /** This thread's copy, which may be stale. Undefined until the node has a cluster. */
  readonly roster: () => Roster | undefined
  /** Offers a committed roster to the node, which ignores it unless it is newer. */
  readonly saveRoster: (roster: Roster) => void
}

type Message =
  | { readonly type: 'ask' }
  | { readonly type: 'save' | 'current'; readonly roster: Roster }

type Spec = Pick<NodeSpec, 'storeDirectory' | 'roster'>
type Owner = Pick<NodeMembership, 'roster' | 'saveRoster' | 'onRoster'>

/** Serves the workers until the process exits. Main thread only. */
export function shareRoster(spec: Spec, owner: Owner): RosterAccess {
  const publish = (): void => {
    const { roster } = owner
    spec.roster.current = roster
    if (roster !== undefined) post({ type: 'current', roster })
  }
  const post = open(spec, (message) => {
    if (message.type === 'ask') publish()
    if (message.type === 'save') owner.saveRoster(message.roster)
  })
  owner.onRoster(publish)
  publish()
  return { roster: () => owner.roster, saveRoster: (roster) => owner.saveRoster(roster) }
}

/** For a worker thread. */
export function followRoster(spec: Spec): RosterAccess {
  let { current } = spec.roster
  const isNewer = ({ version }: Roster): boolean => version > (current?.version ?? -1)
  const post = open(spec, (message) => {
    if (message.type === 'current' && isNewer(message.roster)) current = message.roster
  })
  // The roster may have changed while this thread was starting.
  post({ type: 'ask' })
  return {
    roster: () => current,
    saveRoster: (roster) => {
      if (isNewer(roster)) post({ type: 'save', roster })
    },
  }
}

/** The store directory distinguishes nodes that share a process. */
function open(spec: Spec, receive: (message: Message) => void): (message: Message) => void {
  const channel = new BroadcastChannel(`roster of ${spec.storeDirectory}`)
  channel.onmessage = (event) => receive((event as MessageEvent).data as Message)
  channel.unref()
  return (message) => channel.postMessage(message)
}
