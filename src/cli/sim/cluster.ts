/** The processes of a real run, in a temporary directory, and who leads them. */

import { rmSync } from 'node:fs'
import { nodeNames, type Schedule } from '../../../sim/engine/faults/schedule.ts'
import type { ClusterView } from '../../../sim/engine/faults/targets.ts'
import { NodeError } from '../../node/error.ts'
import { loadNodeConfigs } from '../node-configs.ts'
import type { NodePorts } from '../ports.ts'
import { createTempConfigs } from '../temp-configs.ts'
import { settingsOf } from './differences.ts'
import { type LogRecord, RealNode } from './node.ts'

export interface ClusterEvents {
  onLeader(node: string, term: number): void
  onFailure(message: string): void
}

export class RealCluster {
  readonly directory: string
  readonly nodes: readonly RealNode[]
  /** The group that the role `leader` refers to, as in the simulator. */
  readonly group: string
  readonly #events: ClusterEvents
  readonly #stopping = new AbortController()
  /** Ends helper processes together with the nodes. */
  readonly stopped = this.#stopping.signal
  #latest: { readonly node: RealNode; readonly term: number } | undefined

  private constructor(
    schedule: Schedule,
    directory: string,
    ports: readonly NodePorts[],
    events: ClusterEvents,
  ) {
    this.directory = directory
    this.group = schedule.cluster.flare ? 'system' : 'chainfire'
    this.#events = events
    const nodeEvents = { onLog: this.#onLog, onFailure: events.onFailure }
    this.nodes = nodeNames(schedule.cluster).map(
      (name, i) => new RealNode(name, ports[i] as NodePorts, settingsOf(schedule), nodeEvents),
    )
    process.on('exit', this.#discard)
  }

  /** Does not start the nodes. They and their files are removed when this process exits. */
  static async create(schedule: Schedule, events: ClusterEvents): Promise<RealCluster> {
    const { nodes, joiningNodes: spare } = schedule.cluster
    const { directory, ports } = await createTempConfigs({
      name: 'real',
      nodes,
      spare,
      access: 'open',
    })
    return new RealCluster(schedule, directory, ports, events)
  }

  /** Starts the initial members. Throws `NodeError` or `ConfigError`. */
  async start(): Promise<void> {
    for (const configured of loadNodeConfigs(this.directory, [])) {
      Object.assign(this.node(configured.config.node), { configured, role: 'voter' })
    }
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
    process.off('exit', this.#discard)
    this.#discard()
  }

  /** Synchronous, because it also runs when this process exits. */
  readonly #discard = (): void => {
    this.#stopping.abort()
    for (const node of this.nodes) void node.lose()
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 })
  }
}
