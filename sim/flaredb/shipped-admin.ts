/** Lets the `Operator` send a schedule's region and store steps through the shipped client. */

import { assert } from '../../src/base/assert.ts'
import type { RegionAction } from '../../src/core/flaredb/placement/types.ts'
import type { RegionAdmin } from './operator.ts'
import { ask } from './workload/administration.ts'
import type { Caller } from './workload/caller.ts'

export function shippedAdmin(caller: Caller): RegionAdmin {
  const send = (
    method: string,
    request: () => Promise<void>,
    done: (isAccepted: boolean) => void,
  ): void =>
    caller.shared.host.spawn(caller.name, async () =>
      done((await ask(caller, method, request)) !== undefined),
    )
  const request = (region: bigint, action: RegionAction): Promise<void> => {
    const { admin } = caller.db
    if (action.action === 'split') return admin.split(region, action.keys)
    if (action.action === 'merge') return admin.merge(region, BigInt(action.into))
    if (action.action === 'move') return admin.move(region, action.from, action.to)
    assert(action.action === 'transfer', 'a schedule has no other action')
    return admin.transfer(region, action.to)
  }
  return {
    addOperator: (region, action, done) =>
      send(action.action, () => request(BigInt(region), action), done),
    setStore: (name, state, done) =>
      send('setStore', () => caller.db.admin.setStore(name, state), done),
  }
}
