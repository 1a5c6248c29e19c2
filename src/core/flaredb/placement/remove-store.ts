/** The removal of a store whose node leaves the cluster: it drains, and then becomes a tombstone. */

import type { NodeName } from '../../../base/ids.ts'
import type { ClusterView } from './cluster-view.ts'

/**
 * Advances the removal, and returns the number of replicas that the store still has. A store that
 * never registered gets a tombstone for `incarnation`, so that it cannot register later.
 */
export function removeStore(view: ClusterView, name: NodeName, incarnation: string): number {
  const { cluster } = view
  const known = cluster.stores.get(name)
  if (known?.state === 'gone') return 0
  const replicas = replicasOn(view, name)
  const isEmpty = replicas === 0 && (known === undefined || hasDestroyedPeers(view, name))
  const state = isEmpty ? 'gone' : 'draining'
  if (isEmpty) cluster.leaving.delete(name)
  else cluster.leaving.add(name)
  if (known?.state !== state) {
    const store = known ?? { name, incarnation, formerIncarnations: [], labels: [] }
    cluster.put({ type: 'store', id: name, value: { ...store, state } })
  }
  return replicas
}

/** Includes the replicas that moves are about to add. */
function replicasOn({ cluster }: ClusterView, name: NodeName): number {
  let replicas = 0
  for (const { descriptor } of cluster.regions.all()) {
    const isTarget = cluster.moves.get(descriptor.id)?.add?.store === name
    if (isTarget || descriptor.peers.some(({ store }) => store === name)) replicas++
  }
  return replicas
}

/**
 * A removed peer of an eventual namespace first hands over its rows, and a store may have regions
 * that the driver has not heard of. So a store that is running must report that it is empty.
 */
function hasDestroyedPeers(view: ClusterView, name: NodeName): boolean {
  return view.liveness(name) !== 'live' || view.cluster.lastHeartbeat(name)?.load.peers === 0
}
