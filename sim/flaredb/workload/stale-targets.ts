/** What somebody may still believe who slept for long: a version of a region that is over, a peer that is gone. */

import { nodeName, peerId } from '../../../src/base/ids.ts'
import { keyText } from '../../engine/checkers/timeline.ts'
import type { StalePeer, StaleRegion } from './client-context.ts'
import type { SimNode } from '../../engine/world/node.ts'
import type { Stream } from '../../engine/world/random.ts'
import type { World } from '../../engine/world/world.ts'

export class StaleTargets {
  readonly #world: World

  constructor(world: World) {
    this.#world = world
  }

  region(random: Stream): StaleRegion | undefined {
    const disks = this.#world.flare?.disks
    const split = disks?.ids().filter((id) => disks.versionsOf(id).length > 1) ?? []
    if (disks === undefined || split.length === 0) return undefined
    const region = random.pick(split)
    const old = random.pick(disks.versionsOf(region).slice(0, -1))
    const node = this.#serving(region)
    const newest = disks.newest(region)
    if (node === undefined || newest === undefined) return undefined
    const { version } = old.epoch
    const { confVer } = newest.epoch
    return { region, version, confVer, node: node.name, key: `${keyText(newest.from)}~stale` }
  }

  /** As its leader once knew it, before it was removed. */
  peer(random: Stream): StalePeer | undefined {
    const disks = this.#world.flare?.disks
    const gone = disks?.allGone() ?? []
    if (disks === undefined || gone.length === 0) return undefined
    const { disk, region, peer } = random.pick(gone)
    const newest = disks.newest(region)
    const incarnation = disks.incarnationOf(disk)
    if (newest === undefined || incarnation === undefined) return undefined
    const store = nodeName(disk)
    const others = newest.peers.filter((it) => it.store !== store)
    const guest = { peer: peerId(peer), store, incarnation, role: 'learner' } as const
    return { descriptor: { ...newest, peers: [...others, guest] }, peer: guest.peer }
  }

  #serving(region: number): SimNode | undefined {
    return this.#world.nodes.find((node) =>
      this.#world
        .regionsOn(node)
        .some(({ serving, state }) => serving && state.descriptor.id === region),
    )
  }
}
