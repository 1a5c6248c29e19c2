/** What an operator has done with regions and stores: some region, drawn when the step fires, by the driver. */

import type { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import { nodeName } from '../../../src/base/ids.ts'
import type { RegionAction } from '../../../src/core/flaredb/placement/types.ts'
import { areAdjacent } from '../../../src/core/flaredb/region/merge.ts'
import { regionId } from '../../../src/core/flaredb/region/types.ts'
import type { Of } from '../../engine/faults/injector.ts'
import type { KeySpace } from './keys.ts'
import { bytesOf } from '../../chainfire/workload/requests.ts'
import type { Stream } from '../../engine/world/random.ts'
import type { World } from '../../engine/world/world.ts'

const AGAIN_US = 300_000
const TRIES = 5

export class Operator {
  readonly #world: World
  readonly #keys: KeySpace
  readonly #random: Stream
  readonly #calls: () => FlareRouter | undefined
  #over = false

  constructor(world: World, keys: KeySpace, calls: () => FlareRouter | undefined) {
    this.#world = world
    this.#keys = keys
    this.#random = world.randomness.stream('operator', '')
    this.#calls = calls
  }

  order(fault: Of<'region' | 'store'>): void {
    if (fault.kind === 'region') this.#region(fault.action, fault.tries ?? 1)
    else this.#store(fault, TRIES)
  }

  /** What was refused is not asked for again. */
  end(): void {
    this.#over = true
  }

  #region(action: Of<'region'>['action'], tries: number): void {
    const again = (): void => {
      if (tries === 1 || this.#over) return
      const label = { node: 'operator', kind: 'region' }
      this.#world.kernel.after(AGAIN_US, label, () => this.#region(action, tries - 1))
    }
    const ids = this.#world.flare?.disks.living() ?? []
    const id = ids.length === 0 ? undefined : this.#random.pick(ids)
    const wanted = id === undefined ? undefined : this.#action(id, action)
    const calls = wanted === undefined ? undefined : this.#calls()
    if (id === undefined || wanted === undefined || calls === undefined) again()
    else {
      calls.admin.actOnRegion(regionId(id), wanted, (told) => {
        this.#world.kernel.note('operator', action, Number(told.ok))
        if (!told.ok) again()
      })
    }
  }

  #action(id: number, action: Of<'region'>['action']): RegionAction | undefined {
    if (action === 'split') return { action, keys: this.#cuts() }
    if (action === 'merge') {
      const neighbours = this.#neighbours(id)
      return neighbours.length === 0
        ? undefined
        : { action, into: regionId(this.#random.pick(neighbours)) }
    }
    const stores = this.#world.flare?.disks.newest(id)?.peers.map(({ store }) => store) ?? []
    const others = this.#world.nodes.map(({ name }) => name).filter((it) => !stores.includes(it))
    if (stores.length === 0) return undefined
    if (action === 'transfer') return { action, to: this.#random.pick(stores) }
    if (others.length === 0) return undefined
    return { action, from: this.#random.pick(stores), to: this.#random.pick(others) }
  }

  #neighbours(id: number): readonly number[] {
    const disks = this.#world.flare?.disks
    const own = disks?.newest(id)
    if (disks === undefined || own === undefined) return []
    return disks.living().filter((it) => {
      const other = disks.newest(it)
      return it !== id && other !== undefined && areAdjacent(own, other)
    })
  }

  /** In the middle, or right at a key. */
  #cuts(): Uint8Array[] {
    if (this.#random.below(2) === 0) return []
    const { accounts, lists, registers } = this.#keys
    return [bytesOf(this.#random.pick([...accounts, ...lists, ...registers]))]
  }

  #store(fault: Of<'store'>, tries: number): void {
    const again = (): void => {
      if (tries === 0) return
      const label = { node: 'operator', kind: 'store' }
      this.#world.kernel.after(AGAIN_US, label, () => this.#store(fault, tries - 1))
    }
    const calls = this.#calls()
    if (calls === undefined) again()
    else {
      calls.admin.setStore(nodeName(fault.node), fault.state, (told) => {
        this.#world.kernel.note('operator', fault.state, Number(told.ok))
        if (!told.ok) again()
      })
    }
  }
}
