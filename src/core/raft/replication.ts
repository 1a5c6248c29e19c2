/**
 * The leader's side of log replication: pipelined appends, disk fetches for lagging followers,
 * snapshots for those behind the log base, and heartbeats.
 */

import type { Leadership, RaftCore } from './core.ts'
import { entriesBytes } from './log.ts'
import type { Progress } from './progress.ts'
import type { Entry } from './types.ts'

/** Sends a follower the entries that fit its window, or else a new commit index. */
export function replicate(core: RaftCore, progress: Progress): void {
  let sent = false
  while (mayAppend(core, progress) && appendNext(core, progress)) sent = true
  if (!sent && progress.state === 'replicate') sendCommit(core, progress)
}

function mayAppend(core: RaftCore, progress: Progress): boolean {
  if (progress.paused || progress.fetching) return false
  return progress.state === 'probe' || progress.next <= core.log.lastIndex
}

/** Sends one append. Returns false if a disk fetch or a snapshot is needed instead. */
function appendNext(core: RaftCore, progress: Progress): boolean {
  const { log } = core
  if (progress.next <= log.baseIndex) {
    requestSnapshot(core, progress)
    return false
  }
  const { appendBytes } = progress
  const entries = log.slice(progress.next, log.lastIndex, appendBytes, Number.POSITIVE_INFINITY)
  if (entries === undefined) {
    fetch(core, progress)
    return false
  }
  sendAppend(core, progress, entries)
  return true
}

/**
 * Sends an empty append, which the follower rejects if an earlier one was lost. Falls back to
 * probing if the log has been compacted past `next`.
 */
export function sendEmptyAppend(core: RaftCore, progress: Progress): void {
  if (progress.state !== 'replicate') return
  if (progress.next > core.log.baseIndex) sendAppend(core, progress, [])
  else progress.becomeProbe(progress.match + 1)
}

function sendAppend(core: RaftCore, progress: Progress, entries: readonly Entry[]): void {
  const prevIndex = progress.next - 1
  const prevTerm = core.log.termAt(prevIndex) as number
  const { commit } = core
  core.sendNow(progress.peer, { kind: 'append', prevIndex, prevTerm, commit, entries })
  const lastIndex = prevIndex + entries.length
  progress.onSent(lastIndex, entriesBytes(entries))
  progress.sentCommit = Math.max(progress.sentCommit, Math.min(commit, lastIndex))
}

function sendCommit(core: RaftCore, progress: Progress): void {
  const commit = Math.min(progress.match, core.commit)
  if (commit <= progress.sentCommit) return
  progress.sentCommit = commit
  core.sendNow(progress.peer, { kind: 'commit', commit })
}

function fetch(core: RaftCore, progress: Progress): void {
  const token = core.nextToken()
  const from = progress.next
  progress.fetching = { token, from }
  const to = core.log.tailFirst - 1
  core.emit({ type: 'fetch-log', token, from, to, maxBytes: progress.appendBytes })
}

/** Sends fetched entries to the follower that they were requested for, if it still needs them. */
export function onLogFetched(
  core: RaftCore,
  leadership: Leadership,
  token: number,
  entries: readonly Entry[],
): void {
  for (const progress of leadership.progress.values()) {
    if (progress.fetching?.token !== token) continue
    const { from } = progress.fetching
    progress.fetching = undefined
    if (from !== progress.next || progress.paused) return
    if (entries[0]?.index !== from || from <= core.log.baseIndex) requestSnapshot(core, progress)
    else sendAppend(core, progress, entries)
    return
  }
}

/** Postponed for a follower that has not responded recently, since the transfer would fail. */
function requestSnapshot(core: RaftCore, progress: Progress): void {
  if (!progress.active || core.down.has(progress.peer)) {
    progress.becomeProbe(progress.next)
    progress.probeSent = true
    return
  }
  progress.becomeSnapshot()
  core.emit({ type: 'send-snapshot', to: progress.peer, atLeastIndex: core.log.baseIndex })
}

/** A quiescing heartbeat skips the followers that are down. */
export function broadcastHeartbeat(core: RaftCore, leadership: Leadership, quiesce: boolean): void {
  core.heartbeatElapsed = 0
  const round = leadership.reads.latest
  for (const progress of leadership.progress.values()) {
    if (quiesce && core.down.has(progress.peer)) continue
    const commit = Math.min(progress.match, core.commit)
    progress.sentCommit = Math.max(progress.sentCommit, commit)
    core.sendNow(progress.peer, { kind: 'heartbeat', commit, round, quiesce })
  }
}
