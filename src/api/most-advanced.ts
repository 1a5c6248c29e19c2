/** Finds the best copy of a key-value group that has no quorum. */

import { type GroupStatus, groupActor } from '../actors/chainfire/group/protocol.ts'
import type { GroupId, NodeName } from '../base/ids.ts'
import { type Roster, replicasOf } from '../core/membership/roster.ts'
import { askAsync, type ExternalCaller } from '../runtime/index.ts'

const TIMEOUT_MS = 1000

/** The members that respond and have data, the most advanced first. `node` wins a tie. */
export async function rankMembers(
  external: ExternalCaller,
  { node, roster }: { readonly node: NodeName; readonly roster: () => Roster | undefined },
  group: GroupId,
): Promise<readonly (GroupStatus & { readonly node: NodeName })[]> {
  const known = roster()
  const statuses = await Promise.all(
    [...new Set([node, ...(known ? replicasOf(known) : [])])].map(async (each) => {
      const member = groupActor.ref(each, group)
      const result = await askAsync(external, member, { kind: 'status' }, TIMEOUT_MS)
      return result.ok && result.value.appliedIndex > 0 ? [{ node: each, ...result.value }] : []
    }),
  )
  return statuses.flat().sort((a, b) => b.appliedIndex - a.appliedIndex)
}
