/** Creates the credentials that a cluster generates for itself, and replaces them after a removal. */

import { setTimeout as pause } from 'node:timers/promises'
import { replaceKeysAfterRemoval } from '../../api/membership/key-replacement.ts'
import type { Log } from '../../base/ports.ts'
import { memberNamed } from '../../core/membership/roster.ts'
import { type AccessControl, writeBootstrapCredential } from '../access-control.ts'
import type { NodeSpec } from '../spec.ts'
import type { NodeMembership } from './membership.ts'

const RETRY_MS = 1_000

/** Also checks for a removal at start, because the cluster may have stopped right after one. */
export function maintainCredentials(
  membership: NodeMembership,
  { gate, policy, bootstrap, tokens: { keyring } }: AccessControl,
  spec: NodeSpec,
  log: Log,
): void {
  if (gate === undefined) return
  const write = () => writeBootstrapCredential(bootstrap, spec, log)
  // The signing keys are created ahead of the first login, which etcdctl allows only two seconds.
  let writing: Promise<unknown> = write().then(() => keyring.signingError(Date.now()))
  let lastRemoved: string | undefined
  let isRunning = false
  const check = async (): Promise<void> => {
    if (isRunning) return
    isRunning = true
    for (let roster = membership.roster; roster !== undefined; roster = membership.roster) {
      // The new credentials must not come from the removed node.
      if (memberNamed(roster, spec.tree.node) === undefined) break
      if (!(await replaceKeysAfterRemoval({ store: policy.store, keyring }, roster, Date.now()))) {
        await pause(RETRY_MS, undefined, { ref: false })
        continue
      }
      const removed = roster.removed.at(-1)?.id
      // Writes share a temporary file, so they run one at a time.
      if (removed !== lastRemoved) writing = writing.then(write)
      lastRemoved = removed
      if (roster === membership.roster) break
    }
    isRunning = false
  }
  membership.onRoster(() => void check())
  void check()
}
