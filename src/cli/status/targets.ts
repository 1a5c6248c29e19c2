/** Finds the nodes that a command asks, from a config directory, a config file or an HTTP address. */

import type { ToleranceReport } from '../../node/telemetry/status-report.ts'
import { type CredentialFlags, credentialsOf } from '../auth/credentials.ts'
import { loadNodeConfigs } from '../node-configs.ts'
import { fetchStatus, type StatusResult, type StatusTarget, targetOf } from './client.ts'

export interface TargetFlags extends CredentialFlags {
  readonly token?: string
}

export interface NamedTarget extends StatusTarget {
  /** Undefined if only the node's address is known. */
  readonly name?: string
}

/** A survey waits for silent nodes, and then asks every region. */
const SURVEY_TIMEOUT_MS = 15_000

export function targetsAt(location: string, flags: TargetFlags): NamedTarget[] {
  const given = credentialsOf(flags)
  const { token } = flags
  const address = /^(?:(https?):\/\/)?([^/]+:\d+)\/?$/.exec(location)
  if (address === null)
    return loadNodeConfigs(location, []).map(({ config }) => ({
      name: config.node,
      ...targetOf(config, given, token),
    }))
  const [, scheme = given === undefined ? 'http' : 'https', hostAndPort] = address
  return [{ url: `${scheme}://${hostAndPort}`, credentials: () => given, token }]
}

/** Asks one node after another what the cluster can survive, until one answers. A node that is cut off sees no leader at all, so the next is asked too. */
export async function fetchTolerance(
  targets: readonly StatusTarget[],
): Promise<StatusResult<ToleranceReport>> {
  let best: StatusResult<ToleranceReport> = { report: undefined }
  for (const target of targets) {
    const { report, failure } = await fetchStatus<ToleranceReport>(
      target,
      '/tolerance',
      SURVEY_TIMEOUT_MS,
    )
    if (report?.quorums.some(({ healthy }) => healthy.length > 0)) return { report }
    best = { report: best.report ?? report, failure: best.failure ?? failure }
  }
  return best
}
