/**
 * Finds the nodes that a command asks, from a config directory, a config file or an HTTP address.
 */

import { hasLeader } from '../../core/membership/tolerance.ts'
import type { ToleranceReport } from '../../node/telemetry/status-report.ts'
import { type CredentialFlags, credentialsOf } from '../auth/credentials.ts'
import { programFormat } from '../config-format.ts'
import { loadNodeConfigs } from '../node-configs.ts'
import { fetchStatus, type StatusResult, type StatusTarget, targetOf } from './client.ts'

export interface TargetFlags extends CredentialFlags {
  readonly token?: string
}

export interface NamedTarget extends StatusTarget {
  /** Undefined if only the node's address is known. */
  readonly name?: string
  /** The node's data directory, if its config is known. */
  readonly data?: string
}

/** A survey waits for silent nodes, and then asks every region. */
const SURVEY_TIMEOUT_MS = 15_000

export async function targetsAt(location: string, flags: TargetFlags): Promise<NamedTarget[]> {
  const given = credentialsOf(flags)
  const { token } = flags
  const address = /^(?:(https?):\/\/)?([^/]+:\d+)\/?$/.exec(location)
  if (address === null)
    return loadNodeConfigs(await programFormat(), location, []).map(({ config }) => ({
      name: config.node,
      data: config.data,
      ...targetOf(config, given, token),
    }))
  const [, scheme = given === undefined ? 'http' : 'https', hostAndPort] = address
  return [{ url: `${scheme}://${hostAndPort}`, credentials: () => given, token }]
}

/**
 * Asks one node after another what the cluster can survive, until one answers. A node that is cut
 * off sees no leader at all, and one with a cut link takes a healthy member for dead, so then the
 * next is asked too. The nodes are tried in the order in which they answer a cheap request, so that
 * unreachable ones cost no time.
 */
export async function fetchTolerance(
  targets: readonly NamedTarget[],
): Promise<StatusResult<ToleranceReport>> {
  const probes = new Map(
    targets.map((target) => [target, fetchStatus(target).then((status) => ({ target, status }))]),
  )
  let best: StatusResult<ToleranceReport> = { report: undefined }
  let partial: ToleranceReport | undefined
  while (probes.size > 0) {
    const { target, status } = await Promise.race(probes.values())
    probes.delete(target)
    const { report, failure } = status.report
      ? await fetchStatus<ToleranceReport>(target, '/tolerance', SURVEY_TIMEOUT_MS)
      : { report: undefined, failure: status.failure }
    if (report?.quorums.some(hasLeader)) {
      // A node whose disk hangs gets no answer from its own actors, and so finds itself down.
      const seesPartly = report.findings?.some(
        ({ cause, subject }) =>
          ['link-down', 'node-down'].includes(cause) && subject === status.report?.node,
      )
      if (!seesPartly) return { report }
      partial ??= report
    }
    best = { report: best.report ?? report, failure: best.failure ?? failure }
  }
  return partial ? { report: partial } : best
}
