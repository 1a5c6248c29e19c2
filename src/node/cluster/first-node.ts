/**
 * Protects a cluster that has grown from a single node.
 *
 * The config of that first node still describes a cluster of one after others have joined. If the
 * node loses its disk, it cannot tell its next start from its very first. It would begin a new
 * cluster, and acknowledge writes that the real one never gets. So it gives the other members time
 * to call it. They may be down, though, so it also tells the operator in advance how to correct the
 * config, which removes the risk.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Log } from '../../base/ports.ts'
import { nodesOf } from '../../core/membership/roster.ts'
import { isLoopback } from '../config/addresses.ts'
import type { NodeConfig } from '../config/format.ts'
import type { NodeMembership } from './membership.ts'

/**
 * The members of a cluster call a peer that is down at least this often. It must exceed the timeout
 * of a dial plus the longest backoff in `src/net/swarm/contacts.ts`.
 */
const REDIAL_MS = 4000

/**
 * A cluster on a loopback address has only one machine. A secret that the library has made up is
 * lost with the disk, and the node's next cluster then has nothing in common with this one.
 */
const isAtRisk = ({ links }: NodeConfig, hasMadeSecret: boolean): boolean =>
  !isLoopback(links.host) && !hasMadeSecret

/** Waits before a sole member begins a cluster. A call from a former peer makes the node exit. */
export async function waitForFormerPeers(
  { roster, config, directory }: NodeMembership,
  hasMadeSecret: boolean,
): Promise<void> {
  const isNew = roster === undefined && directory.identity.restore === undefined
  if (isNew && isAtRisk(config, hasMadeSecret)) await sleep(REDIAL_MS)
}

/**
 * Logs one warning as soon as the cluster has members that this node's config does not expect.
 * `config` must be as it was written, because `membership.config` always lists the initial members.
 */
export function warnOfOutgrownConfig(
  config: NodeConfig,
  membership: Pick<NodeMembership, 'roster' | 'onRoster'>,
  hasMadeSecret: boolean,
  log: Log,
): void {
  const describesOne = config.cluster.nodes.join() === config.node
  if (!describesOne || !isAtRisk(config, hasMadeSecret)) return
  let hasWarned = false
  function check(): void {
    const members = membership.roster === undefined ? [] : nodesOf(membership.roster)
    if (hasWarned || members.length < 2) return
    hasWarned = true
    log.warn(
      { members },
      'cluster.nodes lists only this node, so it could begin a new cluster if it lost its data directory; set cluster.nodes to [], and list the other members in links.bootstrap',
    )
  }
  check()
  membership.onRoster(check)
}
