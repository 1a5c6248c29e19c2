/**
 * What namespaces may hold, passed on from the driver to every peer here: a follower may lead the next moment.
 * Peers hear of changes; and of all now and then, for one that began anew remembers nothing.
 */

import type { NodeName } from '../../../base/ids.ts'
import type { Allowance } from '../../../core/region/quota.ts'
import type { NamespaceId, RegionId } from '../../../core/region/types.ts'
import type { Context } from '../../../runtime/actor.ts'
import { address } from '../../../runtime/address.ts'
import type { RegionAllowance } from '../../../wire/messages/region.ts'
import { REGION } from '../region/replica.ts'
import type { Inventory } from './inventory.ts'

/** Beats after which all are told anew. */
const ANEW = 16

export class Allowances {
  readonly #inventory: Inventory
  readonly #node: NodeName
  #known = new Map<RegionId, string>()
  #beats = 0

  constructor(inventory: Inventory, node: NodeName) {
    this.#inventory = inventory
    this.#node = node
  }

  told(allowances: readonly Allowance[], context: Context): void {
    if (allowances.length === 0 && this.#known.size === 0) return
    this.#beats += 1
    const anew = this.#beats % ANEW === 0
    const limits = new Map(allowances.map((it) => [it.namespace, it]))
    const known = new Map<RegionId, string>()
    for (const { descriptor } of this.#inventory.residents()) {
      const { id, namespace } = descriptor
      const word = wordOf(limits, namespace)
      if (word !== '') known.set(id, word)
      if ((anew && word !== '') || word !== (this.#known.get(id) ?? '')) {
        this.#tell(id, limits.get(namespace), context)
      }
    }
    this.#known = known
  }

  #tell(region: RegionId, allowance: Allowance | undefined, context: Context): void {
    const told: RegionAllowance = { kind: 'region.allowance', allowance }
    context.send(address(this.#node, REGION, String(region)), told)
  }
}

/** By which two allowances are told apart; empty: none. */
function wordOf(limits: ReadonlyMap<NamespaceId, Allowance>, namespace: NamespaceId): string {
  const limit = limits.get(namespace)
  if (limit === undefined) return ''
  const { name, bytes, keys } = limit
  return [name, bytes.max, bytes.used, keys.max, keys.used].join(' ')
}
