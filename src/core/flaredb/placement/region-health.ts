/** Counts the regions that an operator must know about, by the heartbeats of their stores. */

import { spareVoters } from '../../membership/tolerance.ts'
import type { ClusterView } from './cluster-view.ts'

export interface RegionHealth {
  /** The regions of which no majority of the voters is live. */
  readonly unavailable: number
  /** The regions with a voter that is not live, or with fewer voters than the cluster could give them. */
  readonly underReplicated: number
}

export function regionHealth(view: ClusterView): RegionHealth {
  const { stores, regions } = view.cluster
  const hosts = [...stores.values()].filter((store) => view.takesReplicas(store))
  const wanted = Math.min(view.replication.replicas, hosts.length)
  const health = { unavailable: 0, underReplicated: 0 }
  for (const { descriptor } of regions.all()) {
    const voters = descriptor.peers.filter(({ role }) => role === 'voter')
    const healthy = voters.filter((peer) => view.isLive(peer)).map(({ store }) => store)
    if (spareVoters({ name: '', voters: voters.length, healthy }) < 0) health.unavailable++
    if (healthy.length < Math.max(wanted, voters.length)) health.underReplicated++
  }
  return health
}
