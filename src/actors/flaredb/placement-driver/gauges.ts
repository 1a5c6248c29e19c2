/**
 * What namespaces hold, as gauges of the node whose driver drives: the other nodes show nothing, so sums over
 * nodes are right.
 */

import type { Picture } from '../../../core/placement/picture.ts'
import { usageOf } from '../../../core/placement/usage.ts'
import type { Context } from '../../../runtime/actor.ts'

/** Each makes five series. */
const NAMESPACES_SHOWN = 1000

export class NamespaceGauges {
  /** By name of the gauge; 0 once nothing stands behind it any more. */
  #shown = new Set<string>()

  show(picture: Picture, context: Context): void {
    const gauges = new Map<string, number>()
    let left = NAMESPACES_SHOWN
    for (const { namespace, quota } of picture.namespaces.values()) {
      if (left === 0) break
      left -= 1
      const { regions, bytes, keys } = usageOf(picture, namespace.id)
      const max = { max_bytes: quota.bytes, max_keys: quota.keys }
      for (const [what, value] of Object.entries({ regions, bytes, keys, ...max })) {
        gauges.set(`plasma_flare_namespace_${what}{namespace="${namespace.name}"}`, value)
      }
    }
    this.#set(gauges, context)
  }

  abandon(context: Context): void {
    this.#set(new Map(), context)
  }

  #set(gauges: ReadonlyMap<string, number>, { meter }: Context): void {
    for (const name of this.#shown) if (!gauges.has(name)) meter.gauge(name, 0)
    for (const [name, value] of gauges) meter.gauge(name, value)
    this.#shown = new Set(gauges.keys())
  }
}
