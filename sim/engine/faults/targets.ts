/** Whom a step of a schedule means: nodes by name, or by what they are when it fires. */

import type { SimNode } from '../world/node.ts'
import type { Stream } from '../world/random.ts'
import type { World } from '../world/world.ts'

export class Targets {
  readonly #world: World
  readonly #random: Stream
  /** Where the mark was left for which the step waited that fires now. */
  there: string | undefined

  constructor(world: World) {
    this.#world = world
    this.#random = world.randomness.stream('inject', '')
  }

  resolve(target: string): readonly SimNode[] {
    const { nodes } = this.#world
    const leader = this.#world.leader()
    if (target === 'all') return nodes
    if (target === 'leader') return leader ? [leader] : [this.#random.pick(nodes)]
    if (target === 'follower') return [this.#random.pick(nodes.filter((node) => node !== leader))]
    if (target === 'region-leader') {
      const leading = nodes.filter((node) => this.#world.leadsRegion(node))
      return [this.#random.pick(leading.length > 0 ? leading : nodes)]
    }
    if (target === 'random') return [this.#random.pick(nodes)]
    if (target === 'there') return [this.#world.node(this.there ?? this.#random.pick(nodes).name)]
    if (target === 'minority') {
      const size = Math.floor((nodes.length - 1) / 2)
      const from = this.#random.below(nodes.length)
      return [...nodes.slice(from), ...nodes.slice(0, from)].slice(0, Math.max(1, size))
    }
    return [this.#world.node(target)]
  }

  /** All links from the one to the other; `rest` is everybody else. */
  links(from: string, to: string): (readonly [SimNode, SimNode])[] {
    const sources = this.resolve(from)
    const sinks =
      to === 'rest' ? this.#world.nodes.filter((node) => !sources.includes(node)) : this.resolve(to)
    return sources.flatMap((a) => sinks.filter((b) => a !== b).map((b) => [a, b] as const))
  }
}
