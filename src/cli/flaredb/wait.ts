/** Waits until replicas have left a store, because a script may stop that store next. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Region } from '../../client/flaredb/index.ts'
import { NodeError } from '../../node/error.ts'
import { printNotice } from '../output.ts'
import type { Session } from './run.ts'

const POLL_INTERVAL_MS = 500

/**
 * Waits for the replicas of all regions, or of the region `id`. Throws `NodeError` if `obstacleOf`
 * explains why those that are left will stay.
 */
export async function waitUntilMoved(
  { db, out }: Session,
  store: string,
  id: bigint | undefined,
  obstacleOf: (left: readonly Region[]) => Promise<string | undefined> | string | undefined,
): Promise<void> {
  let wasBlocked = false
  for (let lastCount = 0; ; await sleep(POLL_INTERVAL_MS)) {
    const left: Region[] = []
    for await (const region of db.admin.regions()) {
      const hasReplica = region.peers.some((peer) => peer.store === store)
      if (hasReplica && (id ?? region.id) === region.id) left.push(region)
    }
    if (left.length === 0) return
    const obstacle = await obstacleOf(left)
    // The list follows the regions by a heartbeat, so one look is not enough.
    if (obstacle !== undefined && wasBlocked) throw new NodeError(obstacle)
    wasBlocked = obstacle !== undefined
    if (wasBlocked) await sleep(3 * POLL_INTERVAL_MS)
    if (left.length !== lastCount && !out.json) printNotice(`replicas to move: ${left.length}`)
    lastCount = left.length
  }
}
