/** Replaces IAM's keys whenever this node learns of a removal. */

import { setTimeout as pause } from 'node:timers/promises'
import { replaceKeysAfterRemoval } from '../../api/membership/key-replacement.ts'
import type { AccessControl } from '../access-control.ts'
import type { NodeMembership } from '../membership.ts'

const RETRY_MS = 1_000

/** Also checks at start, because the cluster may have stopped right after a removal. */
export function replaceKeysOnRemovals(membership: NodeMembership, access: AccessControl): void {
  if (access.gate === undefined) return
  const deps = { store: access.policy.store, keyring: access.tokens.keyring }
  let isRunning = false
  const check = async (): Promise<void> => {
    if (isRunning) return
    isRunning = true
    for (let roster = membership.roster; roster !== undefined; roster = membership.roster) {
      const isDone = await replaceKeysAfterRemoval(deps, roster, Date.now())
      if (isDone && roster === membership.roster) break
      if (!isDone) await pause(RETRY_MS, undefined, { ref: false })
    }
    isRunning = false
  }
  membership.onRoster(() => void check())
  void check()
}
