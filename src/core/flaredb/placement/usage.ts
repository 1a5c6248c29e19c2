/** What namespaces hold, as far as the leaders of their regions have reported, and what they may. */

import type { Quota } from '../region/quota.ts'
import type { NamespaceId } from '../region/types.ts'
import type { Picture } from './picture.ts'
import type { NamespaceView } from './types.ts'

export type Usage = Pick<NamespaceView, 'regions' | 'bytes' | 'keys'>

export function usageOf(picture: Picture, namespace: NamespaceId): Usage {
  const regions = picture.regions.of(namespace)
  let bytes = 0
  let keys = 0
  for (const region of regions) {
    bytes += region.bytes
    keys += region.keys
  }
  return { regions: regions.length, bytes, keys }
}

/** Of all namespaces that have a limit. */
export function allowancesOf(picture: Picture): readonly Quota[] {
  const limited: Quota[] = []
  for (const { namespace, quota } of picture.namespaces.values()) {
    if (quota.bytes === 0 && quota.keys === 0) continue
    const used = usageOf(picture, namespace.id)
    limited.push({
      namespace: namespace.id,
      name: namespace.name,
      bytes: { max: quota.bytes, used: used.bytes },
      keys: { max: quota.keys, used: used.keys },
    })
  }
  return limited
}
