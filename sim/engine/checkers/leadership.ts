/**
 * Leadership must follow reality within a few seconds, also in an idle group. A leader steps down when it
 * cannot reach a quorum, or when its disk is stalled and the others form a quorum. Any other member forgets
 * a leader that it cannot hear. Checked for the run's group and for every region.
 */

import type { Core } from '../../../src/core/raft/core.ts'
import { isQuorum } from '../../../src/core/raft/quorum.ts'
import type { SimNode } from '../world/node.ts'
import type { World } from '../world/world.ts'

const SAMPLE_US = 250_000
/** The failure detector's second, the longest election timeout, and slack. */
const LIMIT_US = 5_000_000

interface Replica {
  readonly group: string
  readonly node: SimNode
  readonly core: Core
}

export class LeadershipCheck {
  readonly #world: World
  #sampledUs = 0
  /** Since when each violation has been seen in every sample. */
  #sinceUs = new Map<string, number>()
  #topology = 0

  constructor(world: World) {
    this.#world = world
  }

  /** Called after every turn; samples a few times a second. */
  check(): void {
    const { kernel, fabric, nodes, findings } = this.#world
    const gapUs = kernel.nowUs - this.#sampledUs
    if (gapUs < SAMPLE_US) return
    this.#sampledUs = kernel.nowUs
    // A link that opened or a node that ran between two samples may have renewed a leadership.
    const topology = nodes.reduce((sum, node) => sum + node.process, fabric.blockChanges)
    if (topology !== this.#topology || gapUs > 2 * SAMPLE_US) this.#sinceUs.clear()
    this.#topology = topology
    const replicas = nodes.flatMap((node) => this.#replicasOn(node))
    const seen = new Map<string, number>()
    for (const replica of replicas) {
      const { group, node, core } = replica
      const what = node.paused ? undefined : this.#violation(replica, replicas)
      if (what === undefined) continue
      const sentence = `${node.name} in term ${core.term} of ${group} ${what}`
      const sinceUs = this.#sinceUs.get(sentence) ?? kernel.nowUs
      seen.set(sentence, sinceUs)
      if (kernel.nowUs - sinceUs < LIMIT_US) continue
      findings.push({ promise: 'liveness.leadership', sentence, atUs: kernel.nowUs })
    }
    this.#sinceUs = seen
  }

  #replicasOn(node: SimNode): readonly Replica[] {
    const world = this.#world
    const member = world.member(node)
    const regions = world.regionsOn(node).map(({ status, raft }) => ({
      group: `region ${status.descriptor.id}`,
      node,
      core: raft.core,
    }))
    return member ? [{ group: world.group, node, core: member.raft.core }, ...regions] : regions
  }

  #violation({ group, node, core }: Replica, replicas: readonly Replica[]): string | undefined {
    const { fabric } = this.#world
    /** A peer that runs nowhere is not judged: its node may be up and still recovering. */
    const isCutOff = (peer: number): boolean => {
      const other = replicas.find((it) => it.group === group && it.core.self === peer)?.node
      return other !== undefined && other !== node && fabric.blocked(other.name, node.name)
    }
    if (core.role !== 'leader') {
      const lost = core.leader !== undefined && !core.installing && isCutOff(core.leader)
      return lost ? 'still follows a leader that it cannot hear' : undefined
    }
    if (!isQuorum(core.configuration, (peer) => !isCutOff(peer))) return 'leads without a quorum'
    const waits = node.setup.disk.stalled && core.durability.persisted < core.log.lastIndex
    const others = isQuorum(core.configuration, (it) => it !== core.self && !core.down.has(it))
    return waits && others ? 'leads with a stalled disk' : undefined
  }
}
