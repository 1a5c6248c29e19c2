import type { SwarmNode } from './swarm-world.ts'

/**
 * Partitions two nodes until both disconnect, then heals. Returns the milliseconds that
 * reconnecting took.
 */
export async function healAfterPartition(
  a: SwarmNode,
  b: SwarmNode,
  stayApartMs: number,
): Promise<number> {
  a.links.faults.block(b.name, 'both')
  b.links.faults.block(a.name, 'both')
  await Promise.all([a.recorder.disconnected(b.name), b.recorder.disconnected(a.name)])
  await new Promise((resolve) => setTimeout(resolve, stayApartMs))
  const healed = performance.now()
  a.links.faults.unblock(b.name)
  b.links.faults.unblock(a.name)
  await Promise.all([a.recorder.connected(b.name), b.recorder.connected(a.name)])
  return Math.round(performance.now() - healed)
}
