/**
 * Before a node stops cleanly: the groups that it leads are handed to their most advanced followers, so
 * that nobody has to wait for an election. A matter of courtesy: whatever fails, the node may stop.
 */

import { REGION_KEEPER } from '../actors/flaredb/region-supervisor/behavior.ts'
import type { GroupId, NodeName } from '../base/ids.ts'
import type { Links } from '../net/link.ts'
import type { AskOutcome } from '../runtime/actor.ts'
import { address } from '../runtime/address.ts'
import type { Outside } from '../runtime/outside.ts'
import type { NodeShards } from '../runtime/threads/node-shards.ts'
import type { GroupChanged, GroupStatusIs, GroupTransfer } from '../wire/messages/group.ts'
import { gatherShards } from './report.ts'

const ASK_MS = 500
const LOOKS = 20
const LOOK_MS = 50

/** The same for its regions: resolves when it leads none, or after a second or so. Never rejects. */
export async function handOverRegions(
  outside: Outside,
  node: NodeName,
  shards: NodeShards,
  links: Links,
): Promise<void> {
  const port = outside.open(() => {})
  const led = async (): Promise<boolean> =>
    (await gatherShards(shards)).some(({ regions }) => regions.leaders > 0)
  for (const { shard } of await gatherShards(shards)) {
    port.send(address(node, REGION_KEEPER, String(shard)), { kind: 'region.hand-over' })
  }
  await untilNot(led, links)
  port.close()
}

/** Resolves when this node leads none of the groups, or after a second or so. Never rejects. */
export async function handOver(
  outside: Outside,
  node: NodeName,
  groups: readonly GroupId[],
  links: Links,
): Promise<void> {
  await Promise.all(groups.map((group) => handOverOne(outside, node, group, links)))
}

async function handOverOne(
  outside: Outside,
  node: NodeName,
  group: GroupId,
  links: Links,
): Promise<void> {
  const at = address(node, 'raft-group', group)
  const leads = async (): Promise<boolean> => {
    const outcome = await outside.ask(at, { kind: 'group.status' }, ASK_MS)
    return outcome.ok && (outcome.message as GroupStatusIs).role === 'leader'
  }
  const transfer: GroupTransfer = { kind: 'group.transfer', node: undefined }
  let isUnderWay = false
  // Asked until somebody takes it: a follower that has just come back can do so a moment later.
  await untilNot(async () => {
    if (!(await leads())) return false
    if (!isUnderWay) isUnderWay = isAccepted(await outside.ask(at, transfer, ASK_MS))
    return true
  }, links)
}

const isAccepted = (outcome: AskOutcome): boolean =>
  outcome.ok && (outcome.message as GroupChanged).refusal === undefined

/** Or until nobody is left who could take it: often all nodes stop together. */
async function untilNot(leads: () => Promise<boolean>, links: Links): Promise<void> {
  for (let look = 0; look < LOOKS && links.peers().some(({ connected }) => connected); look++) {
    if (!(await leads())) return
    await new Promise((resolve) => setTimeout(resolve, LOOK_MS))
  }
}
