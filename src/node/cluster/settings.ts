/** The settings of a config that nodes compare with those of their peers. */

import type { Setting } from '../../core/membership/identity.ts'
import type { NodeConfig } from '../config/schema.ts'

/** Settings that belong to the cluster: nodes that differ in one are not linked. */
export function clusterSettings({ access, flare, iam }: NodeConfig): Setting[] {
  return [
    ['access', access],
    ['flare.enabled', String(flare.enabled)],
    ['iam.issuer', iam.issuer ?? 'unset'],
  ]
}

/**
 * Settings for which the current leader's value applies. They may differ during a rolling change,
 * with a warning.
 */
export function tuningSettings({
  cluster,
  raft,
  limits,
  flare,
  unsafe,
  debug,
}: NodeConfig): Setting[] {
  return Object.entries({
    'cluster.leaderZone': cluster.leaderZone ?? 'unset',
    'raft.tickMs': raft.tickMs,
    'raft.electionTicks': raft.electionTicks,
    'limits.keepRevisions': limits.keepRevisions,
    'limits.keepSeconds': limits.keepSeconds,
    'limits.quotaBytes': limits.quotaBytes,
    'limits.corruptCheckSeconds': limits.corruptCheckSeconds,
    'flare.replicas': flare.replicas,
    'flare.deadSeconds': flare.deadSeconds,
    'flare.regionBytes': flare.regionBytes,
    'flare.merge': flare.merge,
    'debug.groups': debug.groups,
    'unsafe.noSync': unsafe.noSync,
  }).map(([key, value]) => [key, String(value)])
}
