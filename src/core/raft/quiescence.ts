/**
 * Quiescence: an idle group stops ticking, like TiKV's hibernating regions. The leader announces it
 * once all live followers are up to date and form a quorum with it. Any input that creates work
 * wakes a peer.
 */

import type { PeerId } from '../../base/ids.ts'
import type { Leadership, RaftCore } from './core.ts'
import { isQuorum } from './quorum.ts'
import { broadcastHeartbeat } from './replication.ts'
import type { RaftInput, RaftMessage } from './types.ts'

/** Called on each leader tick. Returns true if the group has just quiesced. */
export function tryQuiesce(core: RaftCore, leadership: Leadership): boolean {
  const { quiesceTicks } = core.config
  if (quiesceTicks === 0 || !isIdle(core, leadership)) {
    core.idleTicks = 0
    return false
  }
  if (++core.idleTicks < quiesceTicks) return false
  broadcastHeartbeat(core, leadership, true)
  becomeQuiescent(core)
  core.mark('raft.quiesced')
  return true
}

function isIdle(core: RaftCore, leadership: Leadership): boolean {
  const { lastIndex } = core.log
  const settled = core.commit === lastIndex && core.applied === lastIndex
  if (!settled || leadership.transferee !== undefined || !leadership.reads.isIdle) return false
  for (const progress of leadership.progress.values()) {
    if (core.down.has(progress.peer)) continue
    if (progress.state !== 'replicate' || progress.match !== lastIndex) return false
  }
  return reachesQuorum(core)
}

/** Whether the peers not known to be down form a quorum; `lost` counts as down. */
function reachesQuorum(core: RaftCore, lost?: PeerId): boolean {
  const isUp = (peer: PeerId): boolean => peer !== lost && !core.down.has(peer)
  return isQuorum(core.configuration, (peer) => peer === core.self || isUp(peer))
}

export function becomeQuiescent(core: RaftCore): void {
  if (core.quiescent) return
  core.quiescent = true
  core.emit({ type: 'quiesce' })
}

/**
 * Resumes ticking. A leader sends heartbeats at once, and gives live peers a full election timeout
 * to respond.
 */
export function wake(core: RaftCore): void {
  core.idleTicks = 0
  if (!core.quiescent) return
  core.quiescent = false
  core.emit({ type: 'wake' })
  const { leadership } = core
  if (!leadership) return
  core.electionElapsed = 0
  for (const progress of leadership.progress.values()) {
    progress.active = !core.down.has(progress.peer)
  }
  broadcastHeartbeat(core, leadership, false)
}

/**
 * Wakes a quiescent peer if the input creates work. A follower then sends a response to wake its
 * leader too.
 */
export function wakeIfNeeded(core: RaftCore, input: RaftInput): void {
  if (!core.quiescent || !inputWakes(core, input)) return
  wake(core)
  const fromLeader = input.type === 'message' && input.message.from === core.leader
  if (core.role === 'follower' && core.leader !== undefined && !fromLeader) {
    core.pendingAck = core.commit
  }
}

function inputWakes(core: RaftCore, input: RaftInput): boolean {
  switch (input.type) {
    case 'message':
      return messageWakes(core, input.message)
    case 'read-index':
    case 'snapshot-received':
    case 'wake':
    case 'campaign':
      return true
    case 'peer-up':
      return core.role === 'leader'
    case 'peer-down':
      return core.role === 'leader' ? !reachesQuorum(core, input.peer) : input.peer === core.leader
    default:
      return false
  }
}

/** The quiescing heartbeat and its response wake neither side. */
function messageWakes(core: RaftCore, message: RaftMessage): boolean {
  if (message.term !== core.term) return true
  if (message.kind === 'heartbeat') return !message.quiesce
  return message.kind !== 'heartbeat-response'
}
