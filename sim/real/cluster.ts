/** The processes of a real run, in a temporary directory, and who leads them. */

import { LocalCluster } from '../../src/local/cluster.ts'
import { NodeError } from '../../src/node/error.ts'
import type { Schedule } from '../engine/faults/schedule.ts'
import type { ClusterView } from '../engine/faults/targets.ts'
import { settingsOf } from './differences.ts'
import { type LogRecord, RealNode } from './node.ts'

export interface ClusterEvents {
  /** Further config overrides. */
  readonly sets?: readonly string[] | undefined
  readonly onLine: ((node: string, line: string) => void) | undefined
  onLeader(node: string, term: number): void
  onFailure(message: string): void
}

export class RealCluster {
  readonly local: LocalCluster
  readonly nodes: readonly RealNode[]
  /** The group that the role `leader` refers to, as in the simulator. */
  readonly group: string
  readonly #events: ClusterEvents
  #latest: { readonly node: RealNode; readonly term: number } | undefined

  private constructor(schedule: Schedule, local: LocalCluster, events: ClusterEvents) {
    this.local = local
    this.group = schedule.cluster.flare ? 'system' : 'chainfire'
    this.#events = events
    const { onFailure, onLine } = events
    const deps = {
      cluster: local,
      sets: [...settingsOf(schedule), ...(events.sets ?? [])],
      onLog: this.#onLog,
      onFailure,
      onLine,
    }
    this.nodes = local.nodes.map((node) => new RealNode(node, deps))
    for (const node of this.nodes.slice(0, schedule.cluster.nodes)) {
      local.writeConfig(node.local, 'access: open\n')
      node.files = node.local
      node.role = 'voter'
    }
  }

  /** Does not start the nodes. They and their files are removed when this process exits. */
  static async create(schedule: Schedule, events: ClusterEvents): Promise<RealCluster> {
    const { nodes, joiningNodes } = schedule.cluster
    const local = await LocalCluster.create({ name: 'real', nodes })
    for (let i = 0; i < joiningNodes; i++) await local.addNode()
    return new RealCluster(schedule, local, events)
  }

  /** Starts the initial members. Throws `NodeError`. */
  async start(): Promise<void> {
    await Promise.all(
      this.members.map(async (node) => {
        await node.start()
        if (!node.isListening) throw new NodeError(`${node.name} did not start`)
      }),
    )
  }

  node(name: string): RealNode {
    return this.nodes.find((node) => node.name === name) as RealNode
  }

  get members(): RealNode[] {
    return this.nodes.filter(({ role }) => role !== undefined)
  }

  /** The winner of the latest election, if it is up. */
  get leader(): RealNode | undefined {
    return this.#latest?.node.isUp ? this.#latest.node : undefined
  }

  view(regionLeaders: readonly string[]): ClusterView {
    const names = (nodes: readonly RealNode[]): string[] => nodes.map(({ name }) => name)
    return {
      nodes: names(this.nodes),
      members: names(this.members),
      replicas: names(this.members.filter(({ role }) => role !== 'store')),
      leader: this.leader?.name,
      trigger: undefined,
      leadsRegion: (name) => regionLeaders.includes(name),
    }
  }

  readonly #onLog = (node: RealNode, { msg, actor, role, term = 0 }: LogRecord): void => {
    if (msg !== 'role' || actor !== `${node.name}/raft-group/${this.group}`) return
    if (role === 'follower' || role === 'leader') node.onVoter()
    if (role !== 'leader' || term <= (this.#latest?.term ?? 0)) return
    this.#latest = { node, term }
    this.#events.onLeader(node.name, term)
  }

  async stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.lose()))
    for (const { client } of this.nodes) client.close()
    await this.local.stop()
  }
}
