/**
 * How sources of merges end on this store. A target that took its source in here says so itself. Where it never came to
 * that, because its own peer went before, the driver's word is needed: then the rows go, too.
 */

import type { RegionId } from '../../../core/region/types.ts'
import type { Context } from '../../../runtime/actor.ts'
import { address } from '../../../runtime/address.ts'
import type { RegionAbsorbed, RegionExpelled } from '../../../wire/messages/region.ts'
import type { StoreBury, StoreMerge } from '../../../wire/messages/store.ts'
import { REGION } from '../region/replica.ts'
import type { Inventory } from './inventory.ts'

/** The target took the source in, and all of that is on disk. */
export function absorb(
  { target, source }: StoreMerge,
  inventory: Inventory,
  context: Context,
): void {
  inventory.absorb(source, target)
  if (inventory.find(source) === undefined) return
  const absorbed: RegionAbsorbed = { kind: 'region.absorbed' }
  context.send(regionHere(source, context), absorbed)
}

/** Why the source is not gone; undefined: nothing is left of it. */
export function bury(
  { source, target }: StoreBury,
  inventory: Inventory,
  context: Context,
): string | undefined {
  const here = inventory.find(source.id)
  if (here === undefined) return undefined
  if (here.leaving) return `what is left of region ${source.id} goes`
  if (inventory.find(target)?.leaving === false) {
    return `region ${target} has not come so far here`
  }
  const expelled: RegionExpelled = {
    kind: 'region.expelled',
    descriptor: {
      ...source,
      epoch: { ...source.epoch, confVer: Number.MAX_SAFE_INTEGER },
      peers: [],
    },
  }
  context.send(regionHere(source.id, context), expelled)
  return `region ${source.id} goes with its rows`
}

const regionHere = (region: RegionId, { self }: Context) =>
  address(self.node, REGION, String(region))
