/** A three-node cluster with fault injection enabled and a running write workload. */

import { TestCluster } from './cluster.ts'
import { Load } from './load.ts'

export interface LoadedCluster {
  readonly cluster: TestCluster
  readonly load: Load
  stop(): Promise<void>
}

/** Resolves once `writes` writes are acknowledged. */
export async function startLoadedCluster(
  writes: number,
  ...sets: readonly string[]
): Promise<LoadedCluster> {
  const cluster = await TestCluster.start({ sets: ['shards=2', 'debug.faults=true', ...sets] })
  const load = new Load({ endpoints: cluster.endpoints, perSecond: 200 })
  const stop = async (): Promise<void> => {
    await load.stop()
    await cluster.stop()
  }
  try {
    await load.waitForWrites(writes)
  } catch (error) {
    await stop()
    throw error
  }
  return { cluster, load, stop }
}
