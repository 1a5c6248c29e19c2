/** Waits until a membership change is complete, and shows its progress on stderr. */

import { setTimeout as sleep } from 'node:timers/promises'
import { createLogUpdate } from 'log-update'
import { CallFailed } from '../../client/failure.ts'
import type { MemberChange, MemberList, Members } from '../../client/membership/members.ts'
import { NodeError } from '../../node/error.ts'
import { describeProgress, nameOf } from './format.ts'

const POLL_INTERVAL_MS = 250

type ObservedMembers = Pick<Members, 'list' | 'isRemoved'>

/**
 * Resolves to undefined once the change is complete, or else to the reason for giving up. Throws
 * `NodeError` if a new member is removed before it is active.
 */
export async function waitForChange(
  members: ObservedMembers,
  change: MemberChange,
  timeoutMs: number,
): Promise<string | undefined> {
  const render = process.stderr.isTTY ? createLogUpdate(process.stderr) : undefined
  const deadline = performance.now() + timeoutMs
  try {
    for (; performance.now() < deadline; await sleep(POLL_INTERVAL_MS)) {
      const pending = await poll(members, change).catch((error: unknown) => {
        // The change itself may cause an election, or stop the node that was asked.
        if (!(error instanceof CallFailed) || error.outcome === 'refused') throw error
        return `waiting for the cluster: ${error.message}`
      })
      if (pending === undefined) return undefined
      render?.(` ${pending}`)
    }
    return 'it is not complete yet'
  } catch (error) {
    if (!(error instanceof CallFailed)) throw error
    return error.codeName === 'UNAUTHENTICATED'
      ? 'your token is no longer valid (a completed removal ends all logins), so log in again'
      : `its progress cannot be read (${error.message})`
  } finally {
    render?.clear()
    render?.done()
  }
}

/** A removal invalidates the caller's access token, so its end is confirmed without one. */
async function poll(members: ObservedMembers, change: MemberChange): Promise<string | undefined> {
  try {
    return pendingStep(change, await members.list())
  } catch (error) {
    const { id, state, replaces } = change.member
    const leaving = state === 'leaving' ? id : replaces
    const isLoggedOut = error instanceof CallFailed && error.codeName === 'UNAUTHENTICATED'
    if (!isLoggedOut || leaving === '') throw error
    return (await members.isRemoved(leaving))
      ? undefined
      : 'waiting for the removal; your token is no longer valid'
  }
}

/** Describes what the change waits for, or returns undefined if it is complete. */
function pendingStep({ member, version }: MemberChange, list: MemberList): string | undefined {
  if (list.version < version) return 'waiting for a leader'
  const current = list.members.find(({ id }) => id === member.id)
  if (current === undefined && member.state !== 'leaving')
    throw new NodeError(`${nameOf(member)} was removed before it became a ${member.role}`)
  const pending =
    current?.state === 'active' ? list.members.find(({ id }) => id === member.replaces) : current
  if (pending === undefined) return undefined
  return `${nameOf(pending)} is ${describeProgress(pending)}${list.stale ? ' (no leader)' : ''}`
}
