/** Predicts from config files what a cluster survives once all its nodes run and its regions are placed. */

import { domainOverlap, parseLabel, zoneOf } from '../../core/membership/failure-domains.ts'
import { replicasFor } from '../../core/membership/replication.ts'
import { type Quorum, type Tolerance, toleranceOf } from '../../core/membership/tolerance.ts'
import type { NodeConfig } from '../config/schema.ts'

interface PlannedNode {
  readonly name: string
  readonly labels: readonly ReturnType<typeof parseLabel>[]
}

export interface PlannedCluster {
  /** A node counts as a voter unless its `join.role` says otherwise. */
  readonly voters: readonly string[]
  /** The zone of each node. It is empty unless every node has a config here. */
  readonly zones: ReadonlyMap<string, string>
  readonly tolerance: Tolerance
}

export function plannedCluster(configs: readonly [NodeConfig, ...NodeConfig[]]): PlannedCluster {
  const [{ flare }] = configs
  // Several files describe the cluster as it is now, while `cluster.nodes` may still name nodes that have been replaced.
  const initial = [...new Set(configs.flatMap(({ cluster }) => cluster.nodes))]
  const isComplete = configs.length >= initial.length
  const nodes = isComplete
    ? configs.map(({ node, flare, join }) => ({
        name: node,
        labels: flare.labels.map(parseLabel),
        role: join.role ?? 'voter',
      }))
    : initial.map((name) => ({ name, labels: [], role: 'voter' }))
  const voters = nodes.filter(({ role }) => role === 'voter').map(({ name }) => name)
  const stores = nodes.filter(({ role }) => role !== 'learner')
  const zones = new Map<string, string>()
  for (const node of nodes) {
    const zone = zoneOf(node)
    if (zone !== undefined) zones.set(node.name, zone)
  }
  const replicas = Math.min(stores.length, replicasFor(flare.replicas, voters.length))
  const regions = flare.enabled ? stores.map((first) => regionFrom(first, stores, replicas)) : []
  const chainfire = { name: 'Chainfire', voters: voters.length, healthy: voters }
  return { voters, zones, tolerance: toleranceOf([chainfire, ...regions], zones) }
}

/** Spreads a region as the placement driver would. Its load decides between equal nodes, so ties favor the zone of `first`. */
function regionFrom(first: PlannedNode, nodes: readonly PlannedNode[], replicas: number): Quorum {
  const picked = [first]
  while (picked.length < replicas) {
    const rank = (a: PlannedNode, b: PlannedNode) =>
      Number(
        domainOverlap(a, picked) - domainOverlap(b, picked) ||
          domainOverlap(b, [first]) - domainOverlap(a, [first]),
      )
    picked.push(
      ...nodes
        .filter((node) => !picked.includes(node))
        .sort(rank)
        .slice(0, 1),
    )
  }
  return { name: 'a region', voters: replicas, healthy: picked.map(({ name }) => name) }
}
