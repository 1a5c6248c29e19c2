/** Stores and regions as tables show them. */

import type { NodeName } from '../../../base/ids.ts'
import type { Picture } from '../../../core/placement/picture.ts'
import type { MergeRecord } from '../../../core/placement/records.ts'
import type { RegionSeen } from '../../../core/placement/regions.ts'
import type { RegionView, StoreLoad, StoreView } from '../../../core/placement/types.ts'
import type { View } from '../../../core/placement/view.ts'

/** Of a store that has not been heard of: what descriptors say. */
function loadOf(view: View, name: NodeName): StoreLoad {
  const { peers, leaders, bytes } = view.weight(name)
  return { peers, leaders, bytes, freeBytes: 0, writes: 0, reads: 0 }
}

export function viewRegion(picture: Picture, seen: RegionSeen, nowMs: number): RegionView {
  const { heardMs, shapedMs: _, busyMs: __, ...known } = seen
  const { id } = seen.descriptor
  const move = picture.moves.get(id)
  const merge = picture.mergeOf(id)
  return {
    ...known,
    heardMs: heardMs === undefined ? undefined : Math.max(0, nowMs - heardMs),
    doing: (move && `${move.rule}: ${move.reason}`) ?? (merge && mergeInWords(merge)),
  }
}

const mergeInWords = ({ source, target, rule, burial }: MergeRecord): string =>
  burial === undefined
    ? `${rule}: region ${source} is merged into region ${target}`
    : `${rule}: what is left of region ${source} is cleared away`

/** In the order of their names. */
export function viewStores(view: View, nowMs: number): readonly StoreView[] {
  const { picture } = view
  return [...picture.stores.values()]
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .map(({ name, incarnation, state, labels }) => {
      const heard = picture.heard(name)
      return {
        name,
        incarnation,
        state,
        labels,
        contact: view.contact(name),
        heardMs: heard === undefined ? undefined : Math.max(0, nowMs - heard.atMs),
        load: heard?.load ?? loadOf(view, name),
      }
    })
}
