/**
 * Transfers leadership away from a node that is shutting down, so that clients need not wait for an
 * election. Best effort: each function gives up after about a second, and none rejects.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { groupActor } from '../../actors/chainfire/group/protocol.ts'
import { regionSupervisorActor } from '../../actors/flaredb/region-supervisor/protocol.ts'
import type { NodeActorOptions } from '../../actors/options.ts'
import type { GroupId, NodeName } from '../../base/ids.ts'
import type { Links } from '../../net/link.ts'
import { askAsync, type ExternalCaller } from '../../runtime/index.ts'
import type { NodeShards } from '../../runtime/threads/node-shards.ts'
import { REPORT } from '../telemetry/shard-report.ts'
import type { ShardReport } from '../telemetry/status-report.ts'

const ASK_TIMEOUT_MS = 500
const MAX_POLLS = 20
const POLL_INTERVAL_MS = 50

export async function transferRegionLeaders(
  external: ExternalCaller,
  { node, workers }: Pick<NodeActorOptions, 'node' | 'workers'>,
  shards: NodeShards,
  links: Links,
): Promise<void> {
  for (let shard = 0; shard <= workers; shard++) {
    external.send(regionSupervisorActor.ref(node, String(shard)), { kind: 'hand-over' })
  }
  await pollWhile(links, async () =>
    (await shards.requestSystem(REPORT)).some(
      (response) => response.ok && (response.data as ShardReport).regions.leaders > 0,
    ),
  )
}

export async function transferGroupLeaders(
  external: ExternalCaller,
  node: NodeName,
  groups: readonly GroupId[],
  links: Links,
): Promise<void> {
  await Promise.all(groups.map((group) => transferGroupLeader(external, node, group, links)))
}

async function transferGroupLeader(
  external: ExternalCaller,
  node: NodeName,
  group: GroupId,
  links: Links,
): Promise<void> {
  const member = groupActor.ref(node, group)
  let transferring = false
  await pollWhile(links, async () => {
    const status = await askAsync(external, member, { kind: 'status' }, ASK_TIMEOUT_MS)
    if (!status.ok || status.value.role !== 'leader') return false
    // The connected peers may all be learners or stores.
    if (status.value.voters.length < 2) return false
    if (transferring) return true
    // A rejected transfer is retried, because a follower that has just restarted catches up soon.
    const transfer = { kind: 'transfer-leader', node: undefined } as const
    const result = await askAsync(external, member, transfer, ASK_TIMEOUT_MS)
    transferring = result.ok && result.value.rejection === undefined
    return true
  })
}

/** Also stops when no peer is connected, because nodes often shut down together. */
async function pollWhile(links: Links, isLeader: () => Promise<boolean>): Promise<void> {
  for (let poll = 0; poll < MAX_POLLS && links.peers().some(({ connected }) => connected); poll++) {
    if (!(await isLeader())) return
    await sleep(POLL_INTERVAL_MS)
  }
}
