/** What a tenant does with control planes. The commands and the smoke check share it. */

import { setTimeout as sleep } from 'node:timers/promises'
import { CallFailed } from 'plasma/chainfire'
import { CommandError, EXIT } from 'plasma/cli'
import type { PlasmaClient } from 'plasma/client'
import { cluster, type Status } from './actors.ts'
import { scopeFor } from './permissions.ts'

const POLL_MS = 500

/** Undefined if the control plane does not exist. */
export const statusOf = async (client: PlasmaClient, key: string): Promise<Status | undefined> =>
  (await client.actors.inspect(cluster, key))?.state.status ?? undefined

export const summaryOf = ({ phase, error }: Status): string =>
  error === '' ? phase : `${phase}: ${error}`

export interface WaitOptions {
  readonly timeoutMs: number
  onProgress?(summary: string): void
}

/** Polls until the control plane is in one of `phases`, or does not exist. Throws a `CommandError` on timeout. */
export async function waitFor(
  client: PlasmaClient,
  key: string,
  phases: readonly Status['phase'][],
  { timeoutMs, onProgress }: WaitOptions,
): Promise<Status | undefined> {
  const deadlineMs = performance.now() + timeoutMs
  for (let last = ''; ; await sleep(POLL_MS)) {
    const status = await statusOf(client, key)
    if (status === undefined || phases.includes(status.phase)) return status
    const summary = summaryOf(status)
    if (summary !== last) onProgress?.(summary)
    last = summary
    if (performance.now() < deadlineMs) continue
    throw new CommandError(
      `${key} is still ${summary}\nthe operation continues; follow it with "plasma k8s list"`,
      EXIT.unavailable,
    )
  }
}

/** Exchanges a credential for an access token that only this control plane accepts. */
export async function issueToken(
  client: PlasmaClient,
  key: string,
  credential: string,
): Promise<{ readonly accessToken: string; readonly expiresInSeconds: number }> {
  const scope = scopeFor(key)
  try {
    return await client.tokens.issue({ proof: { $case: 'secret', value: credential }, scope })
  } catch (error) {
    if (!(error instanceof CallFailed && error.codeName === 'INVALID_ARGUMENT')) throw error
    throw new CommandError(
      `${error.message}; use a credential whose scope includes "${scope}", or pass this one to "kubectl --token"`,
    )
  }
}
