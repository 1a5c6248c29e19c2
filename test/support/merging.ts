/** Two neighbours on inline nodes, and the orders that make one of them, as the driver would give them. */

import { PLACEMENT_DRIVER, SYSTEM } from '../../src/actors/flaredb/options.ts'
import { type NodeName, peerId } from '../../src/base/ids.ts'
import type { RegionAction } from '../../src/core/placement/types.ts'
import {
  type NamespaceId,
  type RegionEpoch,
  type RegionId,
  type RegionOrder,
  type RoutedRegion,
  regionId,
} from '../../src/core/region/types.ts'
import type { Message } from '../../src/runtime/message.ts'
import type {
  DriverExplain,
  DriverExplained,
  DriverRegionDo,
} from '../../src/wire/messages/driver.ts'
import type { RegionOrderDone, RegionOrdered } from '../../src/wire/messages/region.ts'
import { FIRST, RegionCluster, type RegionClusterOptions } from './region-cluster.ts'
import { bytes } from './requests.ts'

/** What lies below `m`; on another shard than the first region. */
export const LEFT = regionId(2)

export class MergeCluster extends RegionCluster {
  static async two(more: Partial<RegionClusterOptions> = {}): Promise<MergeCluster> {
    const cluster = new MergeCluster({ nodes: 3, workers: 2, ...more })
    await cluster.found()
    for (const key of ['a', 'f', 'm', 'z']) await cluster.put(key, key)
    await cluster.order({
      order: 'split',
      keys: [bytes('m')],
      children: [{ region: LEFT, peers: [peerId(20), peerId(21), peerId(22)] }],
    })
    await cluster.serving(LEFT)
    await cluster.world.advance(500)
    return cluster
  }

  /** Whoever leads it, sealed or not. */
  async leading(region: RegionId): Promise<NodeName> {
    let found: NodeName | undefined
    await this.until(() => {
      found = this.names.find((name) => this.peer(name, region)?.status.role === 'leader')
      return found !== undefined
    }, `somebody leads region ${region}`)
    return found as NodeName
  }

  async direct(
    order: RegionOrder,
    region: RegionId,
    at?: RegionEpoch,
  ): Promise<string | undefined> {
    const name = await this.leading(region)
    const epoch = at ?? this.descriptorOf(region, name).epoch
    const message: RegionOrdered = { kind: 'region.order', driverEpoch: 1, epoch, order }
    const done = await this.askAt(name, 'region', String(region), message)
    return (done as RegionOrderDone).refusal
  }

  descriptorOf(region: RegionId, name: NodeName) {
    const seen = this.peer(name, region)
    if (seen === undefined) throw new Error(`region ${region} is not at work on ${name}`)
    return seen.status.descriptor
  }

  /** Up to where only the target's log decides. */
  async seal(source: RegionId, target: RegionId): Promise<void> {
    const at = this.descriptorOf(target, await this.serving(target))
    const refusal = await this.direct({ order: 'prepare-merge', target: at }, source)
    if (refusal !== undefined) throw new Error(refusal)
    await this.until(
      () => this.names.some((name) => this.peer(name, source)?.status.merge.sealedEverywhere),
      'the source is sealed everywhere',
    )
  }

  async commit(source: RegionId, target: RegionId): Promise<string | undefined> {
    const name = await this.leading(source)
    const at = this.peer(name, source)?.state.sealedFor?.epoch
    const sealed = this.descriptorOf(source, name)
    return await this.direct({ order: 'commit-merge', source: sealed }, target, at)
  }

  async merge(source = LEFT, target = FIRST): Promise<void> {
    await this.seal(source, target)
    await this.commit(source, target)
    await this.until(() => this.isGone(source), 'nothing is left of the source')
  }

  isGone(region: RegionId): boolean {
    return this.names.every(
      (name) => this.node(name).ended || this.peer(name, region) === undefined,
    )
  }
}

/** The real driver gives the orders: one namespace of two regions, cut at `m`. */
export class DrivenCluster extends RegionCluster {
  #namespace: NamespaceId | undefined

  static async two(more: Partial<RegionClusterOptions> = {}): Promise<DrivenCluster> {
    const cluster = new DrivenCluster({ nodes: 3, workers: 2, driver: true, ...more })
    const { id, namespace } = await cluster.foundByDriver()
    cluster.#namespace = namespace
    for (const key of ['a', 'f', 'm', 'z']) await cluster.putAnywhere(key, key)
    await cluster.act(id, { action: 'split', keys: [bytes('m')] })
    await cluster.regions(2)
    return cluster
  }

  /** As soon as the driver knows of so many, all of them led. */
  async regions(count: number): Promise<readonly RoutedRegion[]> {
    for (let tries = 0; tries < 600; tries++) {
      const found = await this.routes(this.#namespace as NamespaceId).catch(() => [])
      if (found.length === count && found.every(({ leader }) => leader !== undefined)) return found
      await this.world.advance(100)
    }
    throw new Error(`the driver never knew of ${count} regions`)
  }

  async act(region: RegionId, action: RegionAction): Promise<Message> {
    const message: DriverRegionDo = { kind: 'driver.region-do', region, action }
    return await this.#ask(message)
  }

  async explain(region: RegionId): Promise<DriverExplained> {
    const message: DriverExplain = { kind: 'driver.explain', region }
    return (await this.#ask(message)) as DriverExplained
  }

  async #ask(message: Message): Promise<Message> {
    const running = this.names.find((name) => !this.node(name).ended) as NodeName
    return await this.askAt(running, PLACEMENT_DRIVER, SYSTEM, message)
  }
}
