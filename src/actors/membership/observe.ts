/** Collects the actual membership of the Raft groups and of FlareDB. */

import type { GroupId } from '../../base/ids.ts'
import type { GroupView } from '../../core/membership/group-plan.ts'
import type { Observation, StoreStatus } from '../../core/membership/plan.ts'
import type { Context } from '../../runtime/index.ts'
import { groupActor } from '../chainfire/group/protocol.ts'
import { SYSTEM } from '../chainfire/system/group.ts'
import { driverActor } from '../flaredb/placement-driver/protocol.ts'
import type { NodeActorOptions } from '../options.ts'

export const ASK_OPTIONS = { timeoutMs: 2000 }

/** Calls back once all have replied or timed out. The node must host at least one group. */
export function observe(
  context: Context,
  { node, groups, flare }: NodeActorOptions,
  onObserved: (observed: Observation) => void,
): void {
  const views = new Map<GroupId, GroupView | undefined>(groups.map((group) => [group, undefined]))
  let stores: readonly StoreStatus[] | undefined
  let waiting = groups.length + (flare === undefined ? 0 : 1)

  function onResult(): void {
    if (--waiting > 0) return
    onObserved({ groups: views, flare: flare && { replicas: flare.placement.replicas, stores } })
  }

  for (const group of groups) {
    context.ask(groupActor.ref(node, group), { kind: 'get-view' }, ASK_OPTIONS, (result) => {
      if (result.ok) views.set(group, result.value)
      onResult()
    })
  }
  if (flare === undefined) return
  context.ask(driverActor.ref(node, SYSTEM), { kind: 'list-stores' }, ASK_OPTIONS, (result) => {
    if (result.ok) stores = result.value.stores
    onResult()
  })
}
